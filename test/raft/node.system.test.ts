/** Tests of running members on real directories. */
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Prng } from '../../src/base/index.ts';
import type { StateMachine } from '../../src/raft/index.ts';
import { Watermark } from '../../src/raft/storage/watermark.ts';
import { decodeFrame } from '../../src/raft/wire.ts';
import { Cluster } from './support/cluster.ts';
import { Registers } from './support/register.ts';

const THREE = ['a', 'b', 'c'] as const;

describe('a running group', () => {
  let cluster: Cluster;

  afterEach(async () => {
    await cluster.stop();
  });

  it('of one member elects itself immediately and applies proposals', async () => {
    cluster = await Cluster.start(['a']);
    await cluster.until(() => cluster.node('a').status().role === 'leader', 'a leads');
    expect(await cluster.append('a', 'k', '1')).toBe('1');
    await cluster.settle(cluster.node('a').readBarrier());
    // Not even one tick.
    expect(cluster.clock.nowMs()).toBeLessThan(100);
  });

  it('elects one leader and accepts proposals from every member', async () => {
    cluster = await Cluster.start(THREE);
    await cluster.leader();
    for (const id of THREE) await cluster.append(id, 'k', id);
    await cluster.until(() => THREE.every((id) => cluster.machine(id).values.get('k') === 'abc'), 'all have all');
  });

  it('flushes its frames before it writes the same entries to disk', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    await cluster.pass(1_000);
    const before = { sent: cluster.sent, writes: cluster.writes };
    const flushes: { sent: number; writes: number }[] = [];
    cluster.onFlush = (id) => {
      if (id === leader) flushes.push({ sent: cluster.sent - before.sent, writes: cluster.writes - before.writes });
    };
    await cluster.append(leader, 'k', '1');
    expect(flushes[0]).toEqual({ sent: 2, writes: 0 });
  });

  it('flushes a follower’s acknowledgement immediately', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    await cluster.pass(1_000);
    let unflushed = 0;
    cluster.onSend = (id) => {
      if (id !== leader) unflushed++;
    };
    cluster.onFlush = (id) => {
      if (id !== leader) unflushed = 0;
    };
    await cluster.append(leader, 'k', '1');
    expect(unflushed).toBe(0);
  });

  it('serves reads that see every acknowledged write', async () => {
    cluster = await Cluster.start(THREE);
    await cluster.leader();
    for (const [position, writer] of THREE.entries()) {
      await cluster.append(writer, 'k', `${position}`);
      for (const reader of THREE) {
        await cluster.settle(cluster.node(reader).readBarrier());
        expect(cluster.machine(reader).values.get('k')).toBe('012'.slice(0, position + 1));
      }
    }
  });

  it('survives the loss of its leader, which later rejoins and catches up', async () => {
    cluster = await Cluster.start(THREE);
    const first = await cluster.leader();
    await cluster.append(first, 'k', '1');
    await cluster.kill(first);
    const others = THREE.filter((id) => id !== first);
    const second = await cluster.leader(others);
    await cluster.append(second, 'k', '2');
    await cluster.open(first);
    await cluster.until(() => cluster.machine(first).values.get('k') === '12', 'the old leader has caught up');
    expect(await cluster.append(first, 'k', '3')).toBe('123');
  });

  it('stays available only on the majority side of a partition', async () => {
    cluster = await Cluster.start(THREE);
    const old = await cluster.leader();
    const others = THREE.filter((id) => id !== old);
    cluster.partition([old], others);
    const stranded = cluster.node(old).propose(Registers.command({ key: 'k', append: 'x' }), { timeoutMs: 5_000 });
    const unread = cluster.node(old).readBarrier({ timeoutMs: 5_000 });
    const outcomes = Promise.allSettled([stranded, unread]);
    const next = await cluster.leader(others);
    expect(next).not.toBe(old);
    await cluster.append(next, 'k', '1');
    await cluster.until(() => cluster.node(old).status().role !== 'leader', 'the old leader steps down');
    await cluster.pass(6_000);
    expect(await outcomes).toMatchObject([{ reason: { code: 'timeout' } }, { reason: { code: 'unavailable' } }]);
    // No leader accepted this proposal, and the caller can rely on that.
    const refused = cluster.node(old).propose(Registers.command({ key: 'k', append: 'y' }), { timeoutMs: 1_000 });
    await expect(cluster.settle(refused)).rejects.toMatchObject({ code: 'unavailable' });
    cluster.heal();
    await cluster.until(() => THREE.every((id) => cluster.machine(id).values.get('k') === '1'), 'all agree');
    await cluster.leader();
    expect(await cluster.append(old, 'k', '2')).toBe('12');
  });

  it('keeps its leader when a partitioned member returns', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    const { term } = cluster.node(leader).status();
    const away = THREE.find((id) => id !== leader) as string;
    cluster.partition(
      [away],
      THREE.filter((id) => id !== away),
    );
    await cluster.pass(20_000);
    cluster.heal();
    await cluster.pass(5_000);
    expect(cluster.node(leader).status()).toMatchObject({ role: 'leader', term });
  });

  it('elects a leader within two seconds of a full restart and keeps all acknowledged writes', async () => {
    cluster = await Cluster.start(THREE);
    await cluster.leader();
    for (let i = 0; i < 20; i++) await cluster.append('b', 'k', `${i},`);
    const expected = cluster.machine('b').values.get('k');
    for (const id of THREE) await cluster.kill(id);
    for (const id of THREE) await cluster.open(id);
    const before = cluster.clock.nowMs();
    await cluster.leader();
    expect(cluster.clock.nowMs() - before).toBeLessThanOrEqual(2_000);
    await cluster.settle(cluster.node('a').readBarrier());
    expect(cluster.machine('a').values.get('k')).toBe(expected);
  });

  it('lists the commands that a crash has removed from its state, until it applies them again', async () => {
    cluster = await Cluster.start(THREE);
    await cluster.leader();
    await cluster.append('b', 'k', 'x');
    // The other two members can commit the entry before this one has written it.
    const { appliedIndex } = cluster.node('b').status();
    await cluster.until(() => cluster.node('b').durablePlace()?.index === appliedIndex, 'b has stored the entry');
    // The member fails when it tries to store its state.
    cluster.brokenDisks.add('b');
    await expect(cluster.pass(2_000)).rejects.toMatchObject({ code: 'io-error' });
    cluster.failures.length = 0;
    for (const id of THREE) await cluster.kill(id);
    cluster.brokenDisks.clear();
    await cluster.open('b');
    const unapplied = () => cluster.node('b').unappliedCommands();
    expect(cluster.machine('b').values.has('k')).toBe(false);
    expect(unapplied().map((bytes) => [...bytes])).toEqual([[...Registers.command({ key: 'k', append: 'x' })]]);
    await cluster.open('a');
    await cluster.settle(cluster.node('b').readBarrier());
    expect(unapplied()).toEqual([]);
  });

  it('applies a proposal once, however often it is retried', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    const follower = THREE.find((id) => id !== leader) as string;
    // The link works only from follower to leader, so the follower keeps retrying.
    cluster.allow = (from, to) => !(from === leader && to === follower);
    const answer = cluster.node(follower).propose(Registers.command({ key: 'k', append: 'x' }), { timeoutMs: 30_000 });
    await cluster.pass(900);
    cluster.allow = () => true;
    await cluster.settle(answer);
    await cluster.pass(3_000);
    for (const id of THREE) expect(cluster.machine(id).values.get('k')).toBe('x');
  });

  it('keeps commands that the state machine rejects out of the log', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    await cluster.append(leader, 'k', '1');
    const before = cluster.node(leader).status().commitIndex;
    await expect(cluster.append('b', 'forbidden', '1')).rejects.toThrow('not in this log');
    expect(cluster.node(leader).status().commitIndex).toBe(before);
  });

  it('syncs once for many proposals', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    await cluster.append(leader, 'k', '');
    const before = cluster.writes;
    const texts = Array.from({ length: 100 }, (_, place) => `${place};`);
    await cluster.settle(
      Promise.all(texts.map((append) => cluster.node(leader).propose(Registers.command({ key: 'k', append })))),
    );
    await cluster.until(
      () => THREE.every((id) => cluster.machine(id).values.get('k') === texts.join('')),
      'all have all, in order',
    );
    // One batch per member, and possibly one more for earlier applied changes.
    expect(cluster.writes - before).toBeLessThanOrEqual(2 * THREE.length);
  });

  it('transfers leadership', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    const target = THREE.find((id) => id !== leader) as string;
    cluster.node(leader).transferLeadership(target);
    const before = cluster.clock.nowMs();
    await cluster.until(() => cluster.node(target).status().role === 'leader', 'the target leads');
    expect(cluster.clock.nowMs() - before).toBeLessThan(500);
  });

  it('rejects pending calls when it is stopped', async () => {
    cluster = await Cluster.start(THREE);
    cluster.partition(['a'], ['b'], ['c']);
    const barrier = cluster.node('a').readBarrier();
    const outcome = Promise.allSettled([barrier]);
    await cluster.kill('a');
    expect(await outcome).toMatchObject([{ reason: { code: 'unavailable' } }]);
  });

  it('continues without a member whose disk fails, and that member acknowledges nothing more', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    await cluster.append(leader, 'k', '1');
    cluster.brokenDisks.add(leader);
    let framesAfterwards = 0;
    cluster.allow = (from) => {
      if (from === leader && cluster.failures.length > 0) framesAfterwards++;
      return true;
    };
    const stranded = Promise.allSettled([cluster.node(leader).propose(Registers.command({ key: 'k', append: '2' }))]);
    // The leader's own write fails. The others may already have its entry, so the outcome is unknown.
    expect(await stranded).toMatchObject([{ reason: { code: 'timeout' } }]);
    expect(cluster.failures.splice(0)).toMatchObject([{ code: 'io-error' }]);
    await expect(cluster.node(leader).propose(new Uint8Array(1))).rejects.toMatchObject({ code: 'unavailable' });
    const others = THREE.filter((id) => id !== leader);
    const next = await cluster.leader(others);
    expect(await cluster.append(next, 'other', 'x')).toBe('x');
    expect(framesAfterwards).toBe(0);
  });

  it('commits no entry that the followers could not write', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    await cluster.append(leader, 'k', '1');
    await cluster.pass(3_000);
    const fatal = vi.spyOn(cluster.failures, 'push').mockReturnValue(0);
    for (const id of THREE) if (id !== leader) cluster.brokenDisks.add(id);
    void Promise.allSettled([cluster.node(leader).propose(Registers.command({ key: 'k', append: '2' }))]);
    await cluster.pass(500);
    expect(fatal).toHaveBeenCalledTimes(2);
    expect(cluster.machine(leader).values.get('k')).toBe('1');
  });

  it('syncs its watermark periodically', async () => {
    cluster = await Cluster.start(['a']);
    await cluster.append(await cluster.leader(), 'k', '1');
    const sync = vi.spyOn(Watermark.prototype, 'sync');
    onTestFinished(() => sync.mockRestore());
    await cluster.pass(3_000);
    expect(sync).toHaveBeenCalled();
  });

  it('survives lost, duplicated and reordered frames', async () => {
    cluster = await Cluster.start(THREE);
    const random = new Prng(5);
    const late: { from: string; to: string; frame: Uint8Array }[] = [];
    cluster.allow = (from, to, frame) => {
      if (random.chance(0.1)) late.push({ from, to, frame });
      const returned = random.chance(0.1) ? late.splice(random.below(late.length + 1), 1)[0] : undefined;
      if (returned !== undefined) cluster.members.get(returned.to)?.node.receive(returned.from, returned.frame);
      return !random.chance(0.1);
    };
    const texts: string[] = [];
    for (let round = 0; round < 60; round++) {
      const id = THREE[round % 3] as string;
      texts.push(`${round};`);
      await cluster.append(id, 'k', `${round};`);
      await cluster.settle(cluster.node(id).readBarrier());
      expect(cluster.machine(id).values.get('k')).toBe(texts.join(''));
    }
  });

  it('drops malformed frames', async () => {
    cluster = await Cluster.start(THREE);
    await cluster.leader();
    for (const junk of [new Uint8Array(0), new Uint8Array([0xff, 0xff, 0xff]), new Uint8Array([8, 99])])
      cluster.node('a').receive('b', junk);
    expect(await cluster.append('a', 'k', '1')).toBe('1');
  });
});

describe('snapshots', () => {
  let cluster: Cluster;

  afterEach(async () => {
    await cluster.stop();
  });

  it('bring a member up to date when the entries it missed are compacted', async () => {
    cluster = await Cluster.start(THREE, { overrides: { keepEntries: 8, snapshotChunkBytes: 200 } });
    const leader = await cluster.leader();
    const away = THREE.find((id) => id !== leader) as string;
    await cluster.append(away, 'once', 'x');
    await cluster.kill(away);
    for (let i = 0; i < 60; i++) await cluster.append(leader, `key-${i % 30}`, `${i};`);
    await cluster.pass(3_000);
    expect(cluster.node(leader).coreStatus().baseIndex).toBeGreaterThan(10);
    await cluster.open(away);
    await cluster.until(() => cluster.machine(away).values.get('key-29') === '29;59;', 'it caught up');
    expect(cluster.machine(away).loads).toBe(2);
    expect([...cluster.machine(away).values].sort()).toEqual([...cluster.machine(leader).values].sort());
    // It then behaves like any other member, also after another restart.
    await cluster.append(away, 'once', 'y');
    await cluster.kill(away);
    await cluster.open(away);
    expect(cluster.machine(away).values.get('once')).toBe('xy');
  });

  it('keep the log within a tenth of its retention', async () => {
    // A write compacts the log when it starts. In a larger group, followers can commit an entry before that.
    cluster = await Cluster.start(['a'], { overrides: { keepEntries: 100 } });
    const leader = await cluster.leader();
    const lengths: number[] = [];
    for (let i = 0; i < 150; i++) {
      await cluster.append(leader, `key-${i}`, 'x');
      const { lastIndex, baseIndex } = cluster.node(leader).coreStatus();
      lengths.push(lastIndex - baseIndex);
    }
    expect(Math.max(...lengths)).toBe(110);
  });
});

describe('a snapshot transfer', () => {
  const KEYS = 60;
  let cluster: Cluster;
  let leader: string;
  let away: string;
  let chunks: number;

  /** Creates a group with one member that needs a snapshot. `disturb` decides whether each chunk is delivered. */
  async function lagging(disturb: (chunk: number) => boolean): Promise<void> {
    cluster = await Cluster.start(THREE, { overrides: { keepEntries: 4, snapshotChunkBytes: 600 } });
    leader = await cluster.leader();
    away = THREE.find((id) => id !== leader) as string;
    await cluster.kill(away);
    for (let i = 0; i < KEYS; i++) await cluster.append(leader, `key-${i}`, 'x'.repeat(200));
    await cluster.pass(2_000);
    chunks = 0;
    cluster.allow = (_from, _to, frame) => !('chunk' in decodeFrame(frame)) || disturb(chunks++);
    await cluster.open(away);
  }

  const hasAll = () => cluster.members.get(away)?.machine.values.size === KEYS;

  afterEach(async () => {
    await cluster.stop();
  });

  it('completes despite lost chunks', async () => {
    await lagging((chunk) => chunk % 3 !== 1);
    await cluster.until(hasAll, 'it caught up');
  });

  it('applies no command while the state machine loads it in slices', async () => {
    await lagging(() => true);
    const machine = cluster.machine(away);
    const appliedWhileLoading: number[] = [];
    (machine as StateMachine).loadInSlices = function* (entries) {
      const loaded = [...entries];
      void cluster.node(leader).propose(Registers.command({ key: 'key-0', append: 'y' }));
      for (let slice = 0; slice < 5; slice++) {
        yield;
        appliedWhileLoading.push(cluster.node(away).status().appliedIndex);
      }
      machine.load(loaded);
    };
    await cluster.until(() => machine.values.get('key-0')?.endsWith('xy') === true, 'it caught up');
    expect(appliedWhileLoading).toHaveLength(5);
    expect(Math.max(...appliedWhileLoading)).toBeLessThan(KEYS);
    expect(machine.values).toEqual(cluster.machine(leader).values);
  });

  it('counts as applied only once the state machine has loaded it', async () => {
    await lagging(() => true);
    const machine = cluster.machine(away);
    const load = machine.load.bind(machine);
    let appliedBefore = Number.POSITIVE_INFINITY;
    machine.load = (entries) => {
      appliedBefore = cluster.node(away).status().appliedIndex;
      load(entries);
    };
    await cluster.until(hasAll, 'it caught up');
    // The member missed all of the keys.
    expect(appliedBefore).toBeLessThan(KEYS);
  });

  it('limits the chunks in flight', async () => {
    await lagging(() => false);
    await cluster.until(() => chunks > 0, 'the first chunk');
    await cluster.pass(500);
    expect(chunks).toBe(8);
    cluster.allow = () => true;
    await cluster.until(hasAll, 'it caught up');
  });

  it('completes on the leader even if the receiver’s append reply is lost', async () => {
    await lagging(() => true);
    const { allow } = cluster;
    let lost = 0;
    cluster.allow = (from, to, frame) => {
      const decoded = decodeFrame(frame);
      // The first append reply is the one for the snapshot.
      if (
        from === away &&
        'raft' in decoded &&
        decoded.raft.type === 'appendReply' &&
        !decoded.raft.rejected &&
        lost++ === 0
      )
        return false;
      return allow(from, to, frame);
    };
    await cluster.until(() => lost > 0, 'the acknowledgement was lost');
    const before = cluster.clock.nowMs();
    await cluster.until(
      () => cluster.node(leader).coreStatus().progress.get(away)?.state === 'replicate',
      'the leader knows',
    );
    expect(cluster.clock.nowMs() - before).toBeLessThan(1_000);
  });

  it('starts over if the receiver restarts midway', async () => {
    await lagging(() => true);
    await cluster.until(() => chunks >= 6, 'some chunks');
    await cluster.kill(away);
    await cluster.open(away);
    expect(cluster.machine(away).values.size).toBe(0);
    await cluster.until(hasAll, 'it caught up');
  });

  it('is repeated by the next leader if the first one crashes midway', async () => {
    await lagging(() => true);
    await cluster.until(() => chunks >= 6, 'some chunks');
    await cluster.kill(leader);
    await cluster.until(hasAll, 'it caught up');
    await cluster.leader();
  });

  it('does not block the leader, and is followed by the entries committed meanwhile', async () => {
    const random = new Prng(3);
    await lagging(() => random.chance(0.5));
    await cluster.until(() => chunks >= 2, 'the transfer began');
    for (let i = 0; i < 20; i++) await cluster.append(leader, `key-${i}`, '!');
    expect(hasAll()).toBe(false);
    await cluster.until(hasAll, 'it caught up');
    await cluster.until(
      () => cluster.machine(away).values.get('key-19')?.endsWith('!') === true,
      'and what came later',
    );
    expect([...cluster.machine(away).values].sort()).toEqual([...cluster.machine(leader).values].sort());
  });
});

describe('a new member', () => {
  it('joins as a learner, catches up by snapshot and becomes a voter', async () => {
    const cluster = await Cluster.start(THREE, { overrides: { keepEntries: 8 } });
    const leader = await cluster.leader();
    for (let i = 0; i < 40; i++) await cluster.append(leader, `key-${i}`, 'x');
    await cluster.open('d', { bootstrap: [] });
    cluster.node(leader).changeMembers({ voters: THREE, learners: ['d'] });
    await cluster.until(() => cluster.members.get('d')?.machine.values.size === 40, 'the learner caught up');
    const voters = ['b', 'c', 'd', leader].filter((id, position, all) => all.indexOf(id) === position);
    cluster.node(leader).changeMembers({ voters: [...THREE.filter((id) => voters.includes(id)), 'd'], learners: [] });
    await cluster.until(() => cluster.node(leader).coreStatus().membershipSettled, 'the change is through');
    expect(cluster.node('d').status().voters).toContain('d');
    await cluster.stop();
  });

  it('replaces the leader and two others at once, through a joint configuration', async () => {
    const cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    await cluster.append(leader, 'k', '1');
    const newcomers = ['d', 'e', 'f'];
    for (const id of newcomers) await cluster.open(id, { bootstrap: [] });
    cluster.node(leader).changeMembers({ voters: newcomers, learners: [] });
    const next = await cluster.leader(newcomers);
    expect(newcomers).toContain(next);
    for (const id of THREE) await cluster.kill(id);
    expect(await cluster.append(next, 'k', '2')).toBe('12');
    await cluster.stop();
  });
});
