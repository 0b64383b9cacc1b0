/** `archipelago cluster rotate-secret`. */
import { type Command, Option } from 'commander';
import { warn } from '../../../terminal/output.ts';
import { addLeaf, type CliSession } from '../leaf.ts';

const BACKUP_ADVICE =
  'Earlier backups contain the old secret: create a new one with `archipelago cluster backup FILE`.';
const TOKENS_ROTATED =
  'Replaced the token signing secret. All earlier tokens are invalid.\n' +
  `S3 keys are unchanged: after a leak, also run this command with --s3.\n${BACKUP_ADVICE}`;
const S3_ROTATED =
  'Replaced the S3 secret. All earlier S3 secret keys and presigned URLs are invalid.\n' +
  `Print a user's new keys with \`archipelago account s3 ACCOUNT:USER\`.\n${BACKUP_ADVICE}`;

export function addRotateSecretCommand(cluster: Command, session: CliSession): void {
  addLeaf<{ s3?: true }>(cluster, session, {
    usage: 'rotate-secret',
    summary: 'Rotate the secret that signs object storage tokens, or the one behind S3 keys',
    details:
      'Run it, with and without --s3, if a registry backup may have leaked. ' +
      'Without --s3, all tokens become invalid and uploads in progress fail; ' +
      'clients must authenticate again with their keys. Keys, temporary URLs and volumes are not affected.',
    options: [new Option('--s3', "instead replace every user's S3 secret key, which invalidates all presigned URLs")],
    examples: ['cluster rotate-secret', 'cluster rotate-secret --s3'],
    async run({ options, api }) {
      if (options.s3) {
        const view = await api('rotateS3Secret');
        warn(view.warnings);
        return { json: view, text: view.rotated ? S3_ROTATED : 'No S3 keys had been issued, so none have changed.' };
      }
      const view = await api('rotateSecret');
      warn(view.warnings);
      const text = view.rotated
        ? TOKENS_ROTATED
        : 'The cluster has never had an object user, so it has no secret to replace.';
      return { json: view, text };
    },
  });
}
