/** `archipelago up`, `down`, `cluster …` and `node …`. */
import type { Command } from 'commander';
import type { CliSession, CliSetup } from '../leaf.ts';
import { addBackupCommand } from './backup.ts';
import { addClusterCommands } from './cluster.ts';
import { addMemberCommands } from './members.ts';
import { addRestoreCommand } from './restore.ts';
import { addRotateSecretCommand } from './rotate-secret.ts';

export function addClusterAndNodeCommands(program: Command, session: CliSession, { handlers }: CliSetup): void {
  const cluster = addClusterCommands(program, session, handlers);
  addMemberCommands(cluster, session, handlers);
  addBackupCommand(cluster, session);
  addRestoreCommand(cluster, session, handlers.restore);
  addRotateSecretCommand(cluster, session);
}
