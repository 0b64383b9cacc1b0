/** `npm run ceph -- up|down`: a Ceph cluster for development. */
import { once } from 'node:events';
import { Command } from 'commander';
import { startCeph, stopCeph } from './cluster.ts';

const DEFAULT_DIRECTORY = './ceph-data';

const program = new Command('npm run ceph --');
program
  .description('A real Ceph cluster on this host, for development: one monitor and some OSDs, on 127.0.0.1.')
  .addHelpText(
    'after',
    `
Examples:
  npm run ceph -- up --osds 3
  npx archipelago up --store rados --ceph-conf ./ceph-data/ceph.conf
  npm run ceph -- down --remove

It needs Debian's packages ceph-mon, ceph-osd and ceph-common, and root.`,
  );

program
  .command('up')
  .description('start the cluster; create it and its pools `maps` and `blocks` if necessary')
  .option('--osds <count>', 'number of OSDs of a new cluster; pools get up to three replicas', '1')
  .option('--data <directory>', 'data directory', DEFAULT_DIRECTORY)
  .option('--foreground', 'stay in the foreground, and stop the daemons on SIGTERM or Ctrl-C')
  .action(async ({ osds, data, foreground }: { osds: string; data: string; foreground?: true }) => {
    const count = Number(osds);
    if (!Number.isInteger(count) || count < 1 || count > 9)
      program.error(`--osds must be a number from 1 to 9, not '${osds}'`, { exitCode: 2 });
    const stopRequested = foreground && untilStopSignal();
    const { confFile, osdPids, monitorPid } = await startCeph({ directory: data, osds: count });
    process.stdout.write(`Ceph runs: monitor ${monitorPid}, OSDs ${osdPids.join(', ')}\nconfiguration: ${confFile}\n`);
    if (stopRequested === undefined) return;
    await stopRequested;
    await stopCeph(data, false);
  });

program
  .command('down')
  .description('stop the daemons and keep their data')
  .option('--data <directory>', 'data directory', DEFAULT_DIRECTORY)
  .option('--remove', 'remove the data, too')
  .action(({ data, remove }: { data: string; remove?: true }) => stopCeph(data, remove === true));

await program.parseAsync();

async function untilStopSignal(): Promise<void> {
  // A signal handler alone does not keep the process alive.
  const alive = setInterval(() => undefined, 60_000);
  await Promise.race(['SIGTERM', 'SIGINT'].map((signal) => once(process, signal)));
  clearInterval(alive);
}
