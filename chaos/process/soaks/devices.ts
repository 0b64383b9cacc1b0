/**
 * Writes and syncs files on two mapped volumes, one for each driver: FUSE with a loop device on this machine, and the
 * kernel's NBD client in a guest. Meanwhile both volumes migrate, their owner is killed, and each node restarts. Ten
 * rounds at full length.
 */
import { startCluster } from '../cluster.ts';
import { type DeviceHost, DeviceWriter, hostHere, hostInGuest, release, startHelper } from '../devices.ts';
import { countFor, type Soak } from '../soak.ts';

const ROUNDS_A_MINUTE = 1;
/** The number of files written to each device between two faults. */
const FILES = 10;

export const soak: Soak = {
  name: 'devices',
  summary: 'mapped volumes under migrations, owner kills and node restarts, 10 rounds',
  minutes: 10,
  async run({ minutes, note, atEnd, signal }) {
    const cluster = await startCluster(atEnd);
    const start = async (host: DeviceHost) => {
      await cluster.json('volume', 'create', host.driver, '--size', '256M');
      return { host, writer: await DeviceWriter.start(host, await startHelper(host, '1', host.driver)) };
    };
    const devices = [await start(await hostInGuest(atEnd, cluster)), await start(hostHere(atEnd, cluster))];
    const progress = () => Promise.all(devices.map(({ writer }) => writer.progress(FILES)));
    const rounds = countFor(minutes, ROUNDS_A_MINUTE);
    let faults = 0;
    for (let round = 1; round <= rounds && !signal.aborted; round++) {
      for (const node of cluster.names) {
        await Promise.all(devices.map(({ host }) => cluster.migrate(host.driver, node)));
        await progress();
        await cluster.killData(node);
        await progress();
        await cluster.terminate(node);
        await cluster.start(node);
        await cluster.ready(node);
        await progress();
        faults += 3;
      }
      note(
        `round ${round}: ` +
          `${await Promise.all(devices.map(async ({ host, writer }) => `${await writer.written()} files by ${host.driver}`))}`,
      );
    }
    const problems: string[] = [];
    let files = 0;
    for (const { host, writer } of devices) {
      files += await writer.written();
      problems.push(...(await writer.end()));
      await release(host, '1');
    }
    for (const problem of problems) note(problem);
    return { faults, files, violations: problems.length };
  },
};
