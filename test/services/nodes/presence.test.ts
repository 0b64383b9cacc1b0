/** Which nodes are up, from the view of n1. The leader is n2. */
import { expect, it } from 'vitest';
import { gatherPresence } from '../../../src/services/nodes/presence.ts';

const NODES = ['n1', 'n2', 'n3'];
const NEVER = Number.POSITIVE_INFINITY;

interface Scenario {
  readonly node: string;
  /** Null if the node has no link. */
  readonly latencyMs: number | null;
  readonly isExpired?: true;
  /** The node still exchanges lease heartbeats. */
  readonly hasContact?: true;
}

it.each<[string, Scenario, string, number]>([
  ['one slow reply', { node: 'n3', latencyMs: 1500 }, 'up', 2],
  ['no reply, but heartbeats', { node: 'n3', latencyMs: NEVER, hasContact: true }, 'slow', 2],
  ['a link to the leader only', { node: 'n3', latencyMs: null, hasContact: true }, 'down', 1],
  ['a leader that only renews leases', { node: 'n2', latencyMs: NEVER, hasContact: true }, 'slow', 2],
  ['the responding node', { node: 'n1', latencyMs: NEVER, isExpired: true }, 'slow', 2],
  ['a killed node', { node: 'n3', latencyMs: null }, 'down', 1],
  ['a killed leader, while leases last', { node: 'n2', latencyMs: null, hasContact: true }, 'down', 1],
  ['a node that has just paused', { node: 'n3', latencyMs: NEVER }, 'down', 2],
  ['a leader that has just paused', { node: 'n2', latencyMs: NEVER }, 'down', 2],
  ['a paused node without a lease', { node: 'n3', latencyMs: NEVER, isExpired: true }, 'down', 1],
])('%s', async (_, { node, latencyMs, isExpired, hasContact }, expected, expectedCalls) => {
  let calls = 0;
  const value = { lease: true };
  const call = (name: string, timeoutMs: number) => {
    if (name !== node) return { value };
    calls++;
    if (latencyMs === null) return { error: { code: 'unavailable' } };
    return latencyMs > timeoutMs ? { error: { code: 'timeout' } } : { value };
  };
  const cluster = {
    node: 'n1',
    members: () => NODES,
    registry: { node: (name: string) => ({ alive: name !== node || !isExpired }) },
    atNodes: async (names: string[], _method: string, _parameters: unknown, timeoutMs: number) =>
      names.map((name) => call(name, timeoutMs)),
    tryNode: async () => ({ lease: hasContact === true }),
    reportedStatuses: async () => new Map(hasContact ? [[node, value]] : []),
  };
  const present = await gatherPresence(cluster as never, {
    raft: { status: () => ({ leader: 'n2', voters: NODES }) },
    links: { isConnected: () => latencyMs !== null },
  });
  const state = present.get(node)?.slow ? 'slow' : present.has(node) ? 'up' : 'down';
  expect([state, calls]).toEqual([expected, expectedCalls]);
});
