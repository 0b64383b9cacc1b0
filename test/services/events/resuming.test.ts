/** Clients that resume on nodes which lag, are ahead, have restarted or have installed a snapshot. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { EventView, StreamMessage } from '../../../src/api/events.ts';
import type { Command } from '../../../src/registry/index.ts';
import { logIndexOf } from '../../../src/services/events/history.ts';
import { creation, epoch, id, life } from '../../registry/harness.ts';
import { longOnly, runsInTier } from '../../support/long-only.ts';
import { LogCluster } from './log-cluster.ts';

const NODES = ['a', 'b', 'c'];
const sentences = (messages: readonly StreamMessage[]) =>
  messages.flatMap(({ name, data }) => name ?? (data as EventView | undefined)?.message ?? []);
const created = (...names: string[]) => names.map((name) => `Volume ${name} (1G) was created`);
const started = (name: string): Command => ({
  type: 'startNode',
  name,
  peerId: name,
  controlAddresses: [],
  dataAddresses: [],
  version: '1.0.0',
});

const steps = fc.array(
  fc.record({
    kind: fc.constantFrom('commit', 'commit', 'apply', 'apply', 'move', 'restart', 'snapshot', 'wait'),
    node: fc.constantFrom(...NODES),
    amount: fc.nat({ max: 7 }),
  }),
  { minLength: 10, maxLength: 40, size: 'max' },
);
type Step = (typeof steps extends fc.Arbitrary<infer Steps> ? Steps : never)[number];

/** Returns what one client receives, and the log indexes that have an event. `a` loses its history only if `isLossy`. */
async function run(plan: readonly Step[], capacity: number, isLossy: boolean) {
  const cluster = new LogCluster({ limits: { capacity, pageEvents: 3 } });
  for (const name of NODES) cluster.start(name);
  const visible: number[] = [];
  const received: StreamMessage[] = [];
  let stream = cluster.nodes.get('a')!.follow();
  const move = (to: string) => {
    stream.close();
    received.push(...stream.messages);
    stream = cluster.nodes.get(to)!.follow({ after: received.findLast((message) => message.id)?.id });
  };
  for (const { kind, node: name, amount } of plan) {
    const node = cluster.nodes.get(name)!;
    const mayLose = isLossy || name !== 'a';
    for (let count = 0; kind === 'commit' && count < amount; count++) {
      const index = cluster.entries.length + 1;
      // The name is invalid in every third command, which is then rejected.
      cluster.commit(creation(index % 3 === 0 ? '' : `v${index}`));
      if (index % 3 !== 0) visible.push(index);
    }
    // Without loss, `a` stands for the leader, which has applied whatever another node has.
    if (!isLossy) cluster.nodes.get('a')!.apply();
    if (kind === 'apply') node.apply(amount * 2);
    if (kind === 'restart' && mayLose) cluster.start(name, Math.max(0, node.applied - amount));
    if (kind === 'snapshot' && mayLose) node.load(cluster.entries.length);
    if (kind === 'move' || kind === 'restart') move(name);
    await cluster.settle(kind === 'wait' ? 1000 : 1);
  }
  for (const node of cluster.nodes.values()) node.apply();
  for (let round = 0; round < 2; round++) await cluster.settle(1000);
  move('a');
  for (const node of cluster.nodes.values()) node.stop();
  return { received, visible };
}

describe('a client that moves between nodes', () => {
  longOnly(it)('gets each event once and in order, as long as one node has the history', async () => {
    const property = fc.asyncProperty(steps, async (plan) => {
      const { received, visible } = await run(plan, 1000, false);
      expect(sentences(received)).toEqual(created(...visible.map((index) => `v${index}`)));
    });
    await fc.assert(property, { numRuns: runsInTier(60) });
  });

  it('gets a reset for every gap, when histories overflow and all nodes restart', async () => {
    let resets = 0;
    const property = fc.asyncProperty(steps, async (plan) => {
      const { received, visible } = await run(plan, 8, true);
      let position = 0;
      for (const { name, id, data } of received) {
        const index = logIndexOf({ id: id! });
        if (name === 'reset') resets++;
        else if (data !== undefined) expect(index).toBe(visible.find((each) => each > position));
        expect(index).toBeGreaterThanOrEqual(position);
        position = index;
      }
      expect(visible.filter((index) => index > position)).toEqual([]);
    });
    await fc.assert(property, { numRuns: runsInTier(60) });
    expect(resets).toBeGreaterThan(0);
  });
});

describe('an id that a node does not have', () => {
  async function firstId(cluster: LogCluster): Promise<string> {
    cluster.commit(creation('x'), creation('y'));
    const node = cluster.start('a');
    node.apply();
    return (await node.events.list({ limit: 2 }, 'admin')).events[1]!.id;
  }

  it('gives a reset if it is of another cluster, in the future or malformed, and the stream continues', async () => {
    const cluster = new LogCluster();
    const own = await firstId(cluster);
    const foreign = await firstId(new LogCluster({ config: { clusterId: 'other' } }));
    const node = cluster.nodes.get('a')!;
    const ids = [foreign, String(Number(own) + 1000), '999999', '1e3', '-1', '9'.repeat(30), '__proto__'];
    const streams = ids.map((after) => node.follow({ after }));
    const valid = [own, '1'].map((after) => node.follow({ after }));
    await cluster.settle();
    cluster.commit(creation('z'));
    node.apply();
    await cluster.settle();
    for (const { messages } of streams) expect(sentences(messages)).toEqual(['reset', ...created('z')]);
    for (const { messages } of valid) expect(sentences(messages)).toEqual(created('y', 'z'));
    expect(await node.events.list({ limit: 9, after: foreign }, 'admin')).toMatchObject({ gap: true });
    expect(await node.events.list({ limit: 9, after: own }, 'admin')).toMatchObject({ gap: false, events: [{}, {}] });
  });

  it('gives a reset after a recovery, although the new log has that index', async () => {
    const cluster = new LogCluster();
    cluster.commit({ type: 'raiseLevel', level: 3 }, creation('lost'), creation('also lost'));
    const before = cluster.start('a');
    before.apply();
    const { lastId } = await before.events.list({ limit: 1 }, 'admin');
    cluster.entries.length = 1;
    cluster.commit({ type: 'recover', incarnation: 1 }, creation('new'), creation('newer'));
    const node = cluster.start('a', 1);
    const stream = node.follow({ after: lastId });
    node.apply();
    await cluster.settle();
    expect(sentences(stream.messages)).toEqual(['reset']);
    const { events } = await node.events.list({ limit: 9 }, 'admin');
    expect(events.map(({ type }) => type)).toEqual(['volume.created', 'volume.created', 'cluster.recovered']);
  });
});

describe('a node that has restarted', () => {
  async function restart(peerError: 'unavailable' | 'invalid-argument' | null) {
    const cluster = new LogCluster();
    const peer = cluster.start('a');
    const acquire = (node: string, previous: number) =>
      ({ type: 'acquire', id: id(1), node, livenessEpoch: life(1), epoch: epoch(previous) }) as const;
    cluster.commit(started('n1'), started('n2'), creation('db'), acquire('n1', 0), started('n1'), creation('x'));
    peer.apply();
    peer.peerError = peerError;
    await cluster.settle(60_000);
    const node = cluster.start('b', 5);
    const stream = node.follow({ after: '2' });
    node.apply();
    await cluster.settle();
    const finish = async () => {
      await cluster.settle(200);
      cluster.commit(acquire('n2', 1));
      node.apply();
      await cluster.settle();
      return stream.messages;
    };
    return { peer, finish };
  }

  it('takes the history, the original times and the previous owners from a peer that connects late', async () => {
    const { peer, finish } = await restart('unavailable');
    peer.peerError = null;
    const messages = await finish();
    expect(sentences(messages).slice(-2)).toEqual([...created('x'), 'n2 took over db from n1, which had restarted']);
    const times = messages.map(({ data }) => Date.parse((data as EventView).time));
    expect(times).toEqual([0, 0, 0, 0, 60_200]);
  });

  it('resets its clients if the peers run a version without events', async () => {
    const messages = await (await restart('invalid-argument')).finish();
    expect(sentences(messages)).toEqual(['reset', 'n2 took over db, which had not been released cleanly']);
  });
});
