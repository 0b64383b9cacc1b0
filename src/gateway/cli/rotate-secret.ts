/** `archipelago cluster rotate-secret`. */
import type { Command } from 'commander';
import { addLeaf, type CliSession } from './leaf.ts';

export function addRotateSecretCommand(cluster: Command, session: CliSession): void {
  addLeaf(cluster, session, {
    usage: 'rotate-secret',
    summary: 'Rotate the secret that signs object storage tokens',
    details:
      'Run it if a registry backup may have leaked. All tokens become invalid and uploads in progress fail; ' +
      'clients must authenticate again with their keys. Keys, temporary URLs and volumes are not affected. ' +
      'Requires feature level 4.',
    examples: ['cluster rotate-secret'],
    async run({ api }) {
      const view = await api('rotateSecret');
      const text = view.rotated
        ? 'Replaced the token signing secret. All earlier tokens are invalid.\nEarlier backups contain the old ' +
          'secret: create a new one with `archipelago cluster backup FILE`.'
        : 'The cluster has never had an object user, so it has no secret to replace.';
      return { json: view, text };
    },
  });
}
