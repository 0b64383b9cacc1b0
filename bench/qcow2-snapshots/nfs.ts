/** Runs the benchmark in a User-mode Linux guest, whose one CPU also runs the NFS server. */
import { once } from 'node:events';
import { bootUml } from '../../chaos/process/uml/guest.ts';
import { AS_USER, addHost, EXPORT, MOUNT, onHost, startServer, UID } from '../../chaos/process/uml/nfs.ts';
import type { BenchResult } from '../main.ts';
import { note } from '../support/figures.ts';
import type { Undoing } from '../support/interruptible.ts';

/** qcow2 needs none of the guide's mount options, which would slow it down. */
const DEFAULT_MOUNT = '/mnt/images';
/** The node's Raft log must be on a disk, and the guest's /tmp is in memory. */
const LOCAL = '/srv/nfs/local';

export async function runOnNfs({ atEnd, signal }: Undoing, args: readonly string[]): Promise<BenchResult[]> {
  const guest = await bootUml(atEnd);
  await startServer(guest);
  // QEMU's file locks would wait for the grace period of the new server.
  await guest.run('echo Y >/proc/fs/lockd/nlm_end_grace');
  await addHost(guest, 1);
  const script = `install -d -o ${UID} ${LOCAL} ${DEFAULT_MOUNT}
    mount -t nfs -o vers=4.2,nosharecache 10.0.0.254:${EXPORT} ${DEFAULT_MOUNT}
    TMPDIR=${LOCAL} ${AS_USER} node bench/main.ts qcow2-snapshots ${args.join(' ')} \\
      --listen /ip4/10.0.0.1/tcp/7001 --store ${MOUNT} --images ${DEFAULT_MOUNT}`;
  note('the guest prints its figures when it has finished');
  signal.throwIfAborted();
  const output = await Promise.race([guest.run(onHost(1, script)), once(signal, 'abort').then(() => '')]);
  signal.throwIfAborted();
  const lines = output.trim().split('\n');
  note(lines.slice(0, -1).join('\n'));
  return (JSON.parse(lines.at(-1)!) as { results: BenchResult[] }).results;
}
