/** `archipelago version`. */
import type { Command } from 'commander';
import { addLeaf, type CliSession, type CliSetup } from './leaf.ts';

export function addVersionCommand(program: Command, session: CliSession, { version }: CliSetup): void {
  addLeaf(program, session, {
    usage: 'version',
    summary: 'Print the version of this program',
    details: '`node ls` shows the versions that the nodes run.',
    examples: ['version', 'version --json'],
    local: true,
    run: async () => ({ json: { version }, text: version }),
  });
}
