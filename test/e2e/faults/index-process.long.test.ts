/** Three nodes under load, while the index process of the owner is killed or stopped again and again. */
import { expect } from 'vitest';
import { indexOwner, serveObjects } from '../../../chaos/process/file-service.ts';
import { identityOf, isRunning } from '../../../src/daemon/processes.ts';
import { type StartOptions, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { IndexLoad } from '../support/index-load.ts';
import { eventually } from '../support/wait.ts';

const ROUNDS = 10;

async function killIndexProcesses(options: StartOptions): Promise<void> {
  const cluster = await startCluster(options);
  const load = await IndexLoad.start(cluster, await serveObjects(cluster, 'box'), 'faults', 'n1');
  const guestSide = async () => [
    cluster.names.map((node) => cluster.dataPid(node)),
    (await cluster.info('faults')).owner,
  ];
  const before = await guestSide();
  for (let round = 0; round < ROUNDS; round++) {
    await load.progress();
    // The cycle may fail with the process in which it runs.
    const gc = cluster.cli(['gc', 'run']);
    await load.progress();
    const identity = identityOf(cluster.indexPid(indexOwner(cluster)!)!)!;
    process.kill(identity.pid, round % 2 === 0 ? 'SIGKILL' : 'SIGSTOP');
    await eventually('the process is gone', () => !isRunning(identity));
    await gc;
  }
  await load.progress();
  await cluster.json('gc', 'run');
  expect(await guestSide()).toEqual(before);
  await load.finish();
  expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  console.log(
    `${load.guestWrites} guest writes, the slowest with its read in ${load.longestGuestWaitMs.toFixed(1)} ms`,
  );
}

daemonTest('no acknowledged object is lost, and guests keep their data process and their owner', () =>
  killIndexProcesses({}),
);

daemonTest('the same holds on an encrypted store, whose journal records are sealed', () =>
  killIndexProcesses({ isEncrypted: true }),
);
