/** `archipelago backup serve`. It always runs in this process, because its socket is for the clients of this host. */
import { once } from 'node:events';
import { resolve } from 'node:path';
import { Option } from 'commander';
import { relaxGarbageCollection } from '../../../backup/buffers.ts';
import { trackProgress } from '../../../backup/progress.ts';
import type { BackupDisk } from '../../../backup/serve/backup-disk.ts';
import { type ArchipelagoError, BoundedMap, plural } from '../../../base/index.ts';
import { unixNbdUri } from '../../../nbd/uri.ts';
import { printDiagnostic, printResult, warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { formatTime } from '../../../terminal/times.ts';
import type { CommandContext, LeafCommand } from '../leaf.ts';
import { interruptible, outageNotices } from '../progress.ts';
import { accessOf, asOfOption, bandwidthOption, EXAMPLE_ID, type FromOptions, targetOptions } from './options.ts';

/** A guest repeats a failed read for each sector, so each error is printed once. */
const REMEMBERED_ERRORS = 1024;

interface ServeOptions extends FromOptions {
  listen: string;
  iAcceptLoss?: boolean;
}

export const serveCommand = (): LeafCommand<ServeOptions> => ({
  usage: 'serve <id>',
  summary: 'Export a backup read-only over NBD, to copy files out of it or to start a VM',
  details:
    'The id may be latest:VOLUME. Prints the NBD URI, and serves until it is interrupted. Chunks are fetched on ' +
    'demand and verified; the read of a damaged one fails. Needs no cluster.',
  options: [
    ...targetOptions('--from'),
    new Option('--listen <socket>', 'the Unix socket to create, with mode 0600').makeOptionMandatory(),
    new Option('--i-accept-loss', 'also serve the blocks that were damaged when the backup was taken'),
    asOfOption(),
    bandwidthOption(),
  ],
  examples: [
    'backup serve latest:disk1 --from /mnt/backups --listen backup.sock',
    `backup serve ${EXAMPLE_ID} --from s3://backups/site1 --key-file backup.key --listen backup.sock`,
  ],
  async run(call) {
    const { clock, options } = call;
    const { withTarget } = await import('../../../backup/target/target.ts');
    const { withBackupDisk } = await import('../../../backup/serve/open.ts');
    const notify = outageNotices(clock);
    const progress = trackProgress(({ waiting }) => notify(waiting));
    const { fetchedChunks, totalChunks } = await interruptible('the export', (signal) =>
      withTarget(options.from, { ...accessOf(options), ...progress.transport, clock, signal }, (target) => {
        const context = { ...progress.context, target, clock, signal, onWarning: (text: string) => warn([text]) };
        const serve = (disk: BackupDisk) => serveUntilAborted(disk, call, signal);
        return withBackupDisk(call.args[0]!, context, serve, options.iAcceptLoss);
      }),
    );
    if (!call.asJson)
      printDiagnostic(`Stopped. Fetched ${plural(fetchedChunks, 'chunk')}; the backup has ${totalChunks}.`, 'info');
    return null;
  },
});

async function serveUntilAborted(disk: BackupDisk, call: CommandContext<ServeOptions>, signal: AbortSignal) {
  const { serveDisk } = await import('../../nbd/disk-server.ts');
  const { id, volume, size, snapshotAt, sourceDamage } = disk.header;
  const reported = new BoundedMap<string, true>(REMEMBERED_ERRORS);
  const onReadError = ({ message, hint }: ArchipelagoError) => {
    if (!signal.aborted && !reported.has(message)) warn([hint === null ? message : `${message}; ${hint}`]);
    reported.set(message, true);
  };
  const path = resolve(call.options.listen);
  relaxGarbageCollection();
  const server = await serveDisk(disk, { path, name: id, clock: call.clock, onReadError });
  const uri = unixNbdUri(path);
  const subject = `backup ${id} of '${visible(volume)}' from ${formatTime(snapshotAt)}, ${formatSize(size)}`;
  if (!call.asJson) printDiagnostic(`Serving ${subject}. Stop with Ctrl-C.`, 'info');
  printResult({ json: { uri, id, volume, size, snapshotAt, sourceDamage }, text: uri }, call.asJson);
  if (!signal.aborted) await once(signal, 'abort');
  // Reads in flight get no error, so that a client which reconnects can repeat them.
  await server.close({ signal });
}
