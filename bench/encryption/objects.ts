/** Runs the turns of an object load on one cluster, over the Swift API. */
import type { Cluster } from '../../chaos/process/cluster.ts';
import { forEachBounded } from '../../src/base/index.ts';
import { groupMembers } from '../../src/daemon/processes.ts';
import { MIB } from '../disks/loads.ts';
import type { Figures } from '../disks/turn.ts';
import { cpuSeconds } from '../support/cpu.ts';
import type { Undoing } from '../support/interruptible.ts';
import { Bodies } from '../support/objects/bodies.ts';
import { ObjectClient } from '../support/objects/client.ts';
import type { ObjectLoad } from './loads.ts';

export type Turn = Pick<Figures, 'rate' | 'cpuUs'>;

/** Downloads cycle through this many objects, within both limits. */
const STORED = { count: 1000, bytes: 256 * MIB };

/** Returns the function that runs a turn. */
export async function prepareObjects({ atEnd, signal }: Undoing, cluster: Cluster, load: ObjectLoad) {
  const account = load.name.replaceAll(/\W/g, '');
  const { authUrl, key } = (await cluster.jsonVia('n1', 'account', 'create', account)) as Record<
    'authUrl' | 'key',
    string
  >;
  const client = new ObjectClient(load.depth);
  atEnd(() => client.close());
  await client.signInWhenUp(authUrl, `${account}:admin`, key);
  await client.ask('PUT', 'bucket', new Uint8Array());
  const bodies = new Bodies(load.sizeBytes);
  const upload = (place: number) => bodies.use((body) => client.ask('PUT', `bucket/${place}`, body));
  const count = Math.min(STORED.count, STORED.bytes / load.sizeBytes);
  if (load.method === 'GET') await forEachBounded(Array(count).keys(), load.depth, upload);
  const send = load.method === 'PUT' ? upload : (place: number) => client.download(`bucket/${place % count}`);
  const pids = cluster.nodes.flatMap(({ name }) => groupMembers(cluster.daemon(name)));
  const usedSeconds = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  let sent = 0;
  return async (seconds: number): Promise<Turn> => {
    const [sentBefore, usedBefore, startMs] = [sent, usedSeconds(), performance.now()];
    const elapsedSeconds = () => (performance.now() - startMs) / 1000;
    const repeat = async () => {
      while (elapsedSeconds() < seconds && !signal.aborted) await send(sent++);
    };
    await Promise.all(Array.from({ length: load.depth }, repeat));
    signal.throwIfAborted();
    const requests = sent - sentBefore;
    return { rate: requests / elapsedSeconds(), cpuUs: ((usedSeconds() - usedBefore) * 1e6) / requests };
  };
}
