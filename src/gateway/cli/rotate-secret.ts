/** `archipelago cluster rotate-secret`. */
import type { Command } from 'commander';
import type { RotationView } from '../../api/admin.ts';
import { ArchipelagoError } from '../../base/index.ts';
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
    async run({ ask }) {
      const view = await ask<RotationView>('POST', '/v1/cluster/rotate-secret').catch((error: unknown) => {
        throw error instanceof ArchipelagoError && error.code === 'not-found' ? olderNode() : error;
      });
      const text = view.rotated
        ? 'Replaced the token signing secret. All earlier tokens are invalid.\nEarlier backups contain the old ' +
          'secret: create a new one with `archipelago cluster backup FILE`.'
        : 'The cluster has never had an object user, so it has no secret to replace.';
      return { json: view, text };
    },
  });
}

function olderNode(): ArchipelagoError {
  const hint = 'upgrade all nodes, then run `archipelago cluster upgrade --finish`';
  return new ArchipelagoError('conflict', 'the node runs an older version, which cannot rotate the secret', { hint });
}
