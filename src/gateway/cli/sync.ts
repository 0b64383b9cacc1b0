/** `archipelago sync`. Its implementation is imported lazily. */
import { type Command, Option } from 'commander';
import type { SyncResult } from '../../object-client/sync/run.ts';
import { printDiagnostic } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import { progressForm, progressOption } from './transfer-commands.ts';

export const CREDENTIALS =
  'The command connects to the object gateway, with the credentials in $ST_AUTH, $ST_USER and $ST_KEY.';

export function addSyncCommand(program: Command, session: CliSession): void {
  addLeaf<{ delete?: true; dryRun?: true; verify?: true; progress?: 'json' }>(program, session, {
    usage: 'sync <from> <to>',
    summary: 'Upload or download only the changed blocks of a file or folder',
    details:
      'One side is a local path, and the other is object:/ACCOUNT/CONTAINER[/NAME]. A folder is synchronized by ' +
      'its content. A file goes into the destination if that is a container or a local folder, or ends with a ' +
      'slash. Files are compared by checksum, holes are preserved, and an interrupted transfer resumes when you ' +
      `run the command again. Symbolic links and special files are skipped. ${CREDENTIALS}`,
    options: [
      new Option('--delete', 'finally delete what the source folder does not have, unless anything has failed'),
      new Option('--dry-run', 'list the changes without making them'),
      new Option('--verify', 'repair damaged objects of unchanged files in a folder, as for a single file'),
      progressOption(),
    ],
    local: true,
    examples: [
      'sync debian.raw object:/demo/images',
      'sync ~/Pictures object:/demo/photos/2026 --delete',
      'sync object:/demo/photos/2026 ~/Pictures --delete --dry-run',
      'sync object:/demo/snapshots/vm1@monday vm1.raw',
    ],
    async run({ args, options, clock, asJson }) {
      const [{ sync }, { interruptible, progressOf }] = await Promise.all([
        import('../../object-client/sync/sync.ts'),
        import('./progress.ts'),
      ]);
      const progress = progressOf('Synchronizing', clock, progressForm(options, asJson));
      const result = await interruptible('the transfer', (signal) =>
        sync(args[0]!, args[1]!, {
          environment: process.env,
          clock,
          signal,
          deletes: options.delete === true,
          isDryRun: options.dryRun === true,
          verifies: options.verify === true,
          onProgress: progress.update,
          onWarning(message) {
            if (!asJson) printDiagnostic(`warning: ${visible(message)}`, 'warn');
          },
        }),
      ).finally(progress.stop);
      return { json: result, text: summaryOf(result) };
    },
  });
}

function summaryOf({ files, bytes, transferredBytes, unchanged, deleted, skipped, dryRun, changes }: SyncResult) {
  const copied = `${files} ${files === 1 ? 'file' : 'files'} of ${formatSize(bytes)}`;
  const transferred = formatSize(transferredBytes);
  const counts = Object.entries({ unchanged, [dryRun ? 'to delete' : 'deleted']: deleted, skipped })
    .filter(([, count]) => count > 0)
    .map(([name, count]) => `${count} ${name}`);
  const copying = dryRun
    ? `Would copy ${copied}, transferring at most ${transferred}`
    : `Copied ${copied}, transferring ${transferred}`;
  const summary = [files === 0 ? 'Nothing to copy' : copying, ...(counts.length > 0 ? [counts.join(', ')] : [])];
  const lines = (changes ?? []).map(({ action, path }) => `${action.padEnd(6)}  ${visible(path)}`);
  return [...lines, `${summary.join('; ')}.`].join('\n');
}
