import { expect, it } from 'vitest';
import { ArchipelagoError, type Clock, type ErrorCode, silentLog } from '../../../src/base/index.ts';
import type { DataChannel } from '../../../src/cluster/data-child.ts';
import { MountCheck } from '../../../src/cluster/membership/mount-check.ts';
import { DATA_PROCESS } from '../../../src/cluster/protocol.ts';
import { realClock, until } from '../../net/hosts.ts';

/** A node's first letter stands for its host. */
function mountCheck(reachable: string[], failing: string[] = [], code: ErrorCode = 'unavailable') {
  const tried: string[] = [];
  const ended: string[] = [];
  const mount = { stale: [] as string[], unsafe: [] as string[], error: null as ErrorCode | null };
  const request = async (method: string) => {
    if (method === 'startMountProbe' && mount.error !== 'no-space') return ['id'];
    if (method === 'finishMountProbe' && mount.error === 'no-space') return mount;
    if (mount.error !== null) throw new ArchipelagoError(mount.error, 'the probe failed');
    return mount;
  };
  const rounds: (() => void)[] = [];
  const clock: Clock = {
    ...realClock,
    setTimer(_, round) {
      rounds.push(round);
      return { cancel: () => undefined };
    },
  };
  const check = new MountCheck({
    self: 'a0',
    reachable: () => reachable,
    member: (name) => ({ name, peerId: name, controlAddresses: [`/dns4/${name[0]}/tcp/7001`] }),
    change: async (node) => {
      tried.push(node);
      if (failing.includes(node)) throw new ArchipelagoError(code, 'the change failed');
    },
    clock,
    log: silentLog,
    end: ({ message }) => void ended.push(message),
  });
  const nextRound = async () => {
    const count = rounds.length;
    rounds.at(-1)!();
    await until('the round has ended', () => rounds.length > count);
  };
  return { tried, rounds, ended, mount, nextRound, begin: () => check.begin({ request } as unknown as DataChannel) };
}

it('tries two nodes of other hosts, and then no more', async () => {
  const { tried, rounds, begin } = mountCheck(['a1', 'b1', 'c1', 'd1']);
  await begin();
  expect([tried, rounds]).toEqual([['b1', 'c1'], []]);
});

it('continues after checks on its own host or failed ones, when other nodes connect', async () => {
  const reachable = ['a1', 'a2', 'a3'];
  const { tried, rounds, begin } = mountCheck(reachable, ['b1']);
  await begin();
  reachable.push('b1', 'c1', 'd1');
  rounds[0]!();
  await until('the second round', () => rounds.length === 2);
  rounds[1]!();
  await until('the third round', () => tried.length === 5);
  expect(tried).toEqual(['a1', 'a2', 'b1', 'c1', 'd1']);
});

it('keeps each data process from serving until a check passes, if the probe fails', async () => {
  const { mount, ended, begin } = mountCheck(['b1']);
  mount.error = 'io-error';
  for (let start = 0; start < 8; start++) await expect(begin()).rejects.toThrow('could not be checked with node b1');
  mount.error = null;
  await begin();
  expect(ended).toEqual([]);
});

it('starts on a full store, and checks the mount once there is space', async () => {
  const { mount, ended, begin, nextRound } = mountCheck(['b1']);
  mount.error = 'no-space';
  await begin();
  mount.error = null;
  mount.stale = ['data'];
  await nextRound();
  expect(ended).toEqual([expect.stringContaining('shows old data')]);
});

it('refuses unsafe options on a full store', async () => {
  const { mount, ended, begin } = mountCheck(['b1']);
  mount.error = 'no-space';
  mount.unsafe = ['lacks `noac`'];
  await begin();
  expect(ended).toEqual(["the mount of the store's directory lacks `noac`"]);
});

it('does not start after an I/O error of the other node, unless a third one passes', async () => {
  await expect(mountCheck(['b1'], ['b1'], 'io-error').begin()).rejects.toThrow('the change failed');
  await mountCheck(['b1', 'c1'], ['b1'], 'io-error').begin();
});

it.each([
  ['ends a node that started alone', [], 1],
  ['spares a node that has passed a check', ['c1'], 0],
])('%s when its probe keeps failing', async (_, first: string[], ends) => {
  const reachable = [...first];
  const { mount, ended, begin, nextRound } = mountCheck(reachable);
  await begin();
  mount.error = 'io-error';
  reachable.push('b1');
  for (let round = 0; round < 5; round++) await nextRound();
  expect(ended).toHaveLength(ends);
});

it('refuses unsafe options once another host connects, even if that cannot change the files', async () => {
  const reachable = ['a1'];
  const { mount, ended, begin, nextRound } = mountCheck(reachable, ['b1']);
  mount.unsafe = ['lacks `noac`'];
  await begin();
  expect(ended).toEqual([]);
  reachable.push('b1');
  mount.stale = ['data'];
  await nextRound();
  expect(ended).toEqual(["the mount of the store's directory lacks `noac`"]);
});

it.each(['lookAtShared', 'judgeShared'])('does not serve %s, whose result a parent of 0.4.0 would misread', (name) => {
  expect(DATA_PROCESS.methods).not.toHaveProperty(name);
});
