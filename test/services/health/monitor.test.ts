import { describe, expect, it } from 'vitest';
import { clusterOf, HEALTHY } from '../../../chaos/fixtures/health-facts.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { HealthView } from '../../../src/api/admin.ts';
import { ArchipelagoError, DOUBT_LABEL, nextTurn, pause } from '../../../src/base/index.ts';
import { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import { LATEST_LEVEL, Registry } from '../../../src/registry/index.ts';
import { healthHandlers } from '../../../src/services/health/handlers.ts';
import { HealthMonitor } from '../../../src/services/health/monitor.ts';
import { healthMetrics } from '../../../src/services/metrics/health.ts';
import { NOON, RegistryHarness } from '../../registry/harness.ts';

const codesOf = ({ findings }: HealthView) => findings.map(({ code }) => code);

/** A node with a real registry. `world` is what the other nodes and Raft do. */
function member(node = 'n2') {
  const [clock, harness] = [new ManualClock(), new RegistryHarness()];
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const calls: string[] = [];
  const world = { view: clusterOf(), hangs: false, skewMs: 0, catchUp: (): unknown => undefined };
  const respond = async (call: string, timeoutMs = Infinity) => {
    calls.push(call);
    if (!world.hangs) return nextTurn();
    await pause(clock, timeoutMs);
    throw new ArchipelagoError('timeout', 'no response');
  };
  const raft = {
    status: () => ({ leader: world.view.leader, voters: ['n1', 'n2', 'n3'] }),
    propose: async (command: Uint8Array) => harness.applyEncoded(command).result,
    readBarrier: ({ timeoutMs }: { timeoutMs: number }) => respond('barrier', timeoutMs).then(world.catchUp),
  } as never;
  const call = async (peer: string, method: string, _: object, timeoutMs: number) => {
    await respond(`${method} ${peer}`, timeoutMs);
    return method === 'measure' ? HEALTHY.leader : { status: 'critical', findings: [] };
  };
  const links = {
    call: call as never,
    isConnected: () => true,
    memberNames: () => world.view.nodes.map(({ name }) => name),
  };
  const cluster = new ClusterAccess({
    node,
    clock,
    raft,
    links,
    registry: harness.registry,
    livenessEpoch: () => null,
  });
  const clocks = async () =>
    [0, 0, world.skewMs].map((clockOffsetMs, at) => ({ name: `n${at + 1}`, clockOffsetMs, roundTripMs: 0 }));
  const monitor = new HealthMonitor({ cluster, clusterId: 'own', raft, links, clocks, status: async () => world.view });
  const handlers = healthHandlers(cluster, monitor);
  const mute = (code: string) => handlers.muteFinding({ code, body: { durationMs: 60_000 } });
  const doubt = (name: string, reason: string | null = 'stale') => {
    const { id } = harness.registry.byName(name) ?? harness.create(name);
    harness.do({ type: 'label', id, labels: { [DOUBT_LABEL]: reason } });
  };
  /** Lets the timeouts expire. The test hangs if the work takes more than `ms`. */
  const within = async <Result>(ms: number, work: Promise<Result>) => {
    for (let passedMs = 0; passedMs < ms; passedMs += 500) await nextTurn().then(() => clock.advance(500));
    return work;
  };
  const status = async () => (await handlers.health()).status;
  return { clock, harness, calls, world, monitor, ...handlers, mute, doubt, within, status };
}

describe('gathering', () => {
  it.each([
    [3, ['clock-skew']],
    [65, []],
  ])('reads the clocks of %i nodes at least once a minute', async (length, atOnce) => {
    const { world, clock, health } = member();
    world.view = clusterOf(Array.from({ length }, () => ({})));
    await health();
    world.skewMs = 5000;
    expect(codesOf(await health())).toEqual(atOnce);
    clock.advance(60_000);
    expect(codesOf(await health())).toEqual(['clock-skew']);
  });

  it('includes a command that this node had not applied yet', async () => {
    const { world, doubt, health } = member();
    expect(codesOf(await health())).toEqual([]);
    world.catchUp = () => doubt('db');
    expect((await health()).findings).toMatchObject([{ affected: [{ kind: 'volume', name: 'db' }] }]);
  });

  it('serves fifty callers with two surveys, of which the second begins after their calls', async () => {
    const { world, calls, status } = member();
    const first = status();
    world.view = clusterOf([{}, {}, { up: false }]);
    expect(new Set(await Promise.all(Array.from({ length: 49 }, status)))).toEqual(new Set(['warning']));
    expect([await first, calls]).toEqual(['ok', ['barrier', 'measure n1', 'barrier', 'measure n1']]);
  });

  it('reports the local registry without a quorum, and waits for nothing', async () => {
    const { world, calls, doubt, health } = member();
    doubt('db');
    world.view = { ...clusterOf([{ up: false }, {}, { up: false }]), leader: null, quorum: false };
    expect(codesOf(await health())).toEqual(['no-quorum', 'node-down', 'volumes-doubtful', 'check-failed']);
    expect(calls).toEqual([]);
  });

  it('tolerates one slow response of the leader, but not its silence', async () => {
    const { clock, world, health, within } = member();
    await health();
    world.hangs = true;
    expect(codesOf(await within(3500, health()))).toEqual([]);
    clock.advance(30_000);
    expect(codesOf(await within(3500, health()))).toEqual(['check-failed']);
    world.view = clusterOf([{}, { lease: false }, {}]);
    expect(codesOf(await within(3500, health()))).toContain('no-leader');
    world.view = clusterOf([{ up: false }, {}, { up: false }]);
    expect(codesOf(await within(3500, health()))).toContain('no-quorum');
  });

  it('scrapes of a large cluster reuse the responses of the nodes, but not the registry', async () => {
    const { clock, world, calls, doubt, monitor } = member();
    world.view = clusterOf(Array(100).fill({}));
    await Promise.all([monitor.forScrape(), monitor.recent()]);
    doubt('db');
    expect([codesOf(await monitor.forScrape()), calls.length]).toEqual([['volumes-doubtful'], 2]);
    clock.advance(5000);
    await monitor.forScrape();
    expect(calls).toHaveLength(4);
  });

  it("a learner's scrape makes one call, and assesses locally if that fails", async () => {
    const { world, calls, monitor, within } = member('n9');
    expect([(await monitor.forScrape()).status, calls]).toEqual(['critical', ['health n1']]);
    world.hangs = true;
    expect(codesOf(await within(7000, monitor.forScrape()))).toContain('check-failed');
  });
});

describe('a mute', () => {
  it('leaves the status ok until it expires or is removed', async () => {
    const { clock, doubt, mute, health, status, unmuteFinding } = member();
    doubt('db');
    const muted = await mute('volumes-doubtful');
    expect(await health()).toMatchObject({ status: 'ok', findings: [muted], mutes: [muted] });
    const series = { value: 1, labels: { code: muted.code, severity: 'warning' } };
    expect(healthMetrics(await health()).map(({ values }) => values)).toEqual([[{ value: 0 }], [], [series]]);
    clock.advance(60_000);
    expect(healthMetrics(await health()).map(({ values }) => values)).toEqual([[{ value: 1 }], [series], []]);
    expect(await unmuteFinding(muted)).toMatchObject({ wasMuted: false });
    await mute(muted.code);
    expect([(await unmuteFinding(muted)).wasMuted, await status()]).toEqual([true, 'warning']);
  });

  it('covers fewer things, but no new one, even at the same count', async () => {
    const { doubt, mute, status } = member();
    for (const name of ['a', 'b']) doubt(name);
    await mute('volumes-doubtful');
    doubt('a', null);
    expect(await status()).toBe('ok');
    doubt('c');
    expect(await status()).toBe('warning');
  });

  it('stays small for very many things, and still detects a new one', async () => {
    const { harness, world, mute, status } = member();
    const downFrom = (first: number) =>
      clusterOf(Array.from({ length: 1200 }, (_, at) => ({ up: at < first || at > first + 1100 })));
    world.view = downFrom(5);
    await mute('node-down');
    expect([await status(), harness.registry.mutes()[0]!.checksums.length]).toEqual(['ok', 1]);
    world.view = downFrom(6);
    expect(await status()).toBe('warning');
  });

  it('does not cover a higher severity', async () => {
    const { world, mute, status } = member();
    Object.assign(world.view.store, { usedBytes: 90, availableBytes: 10 });
    await mute('store-nearly-full');
    world.view.store.availableBytes = 8;
    expect(await status()).toBe('ok');
    world.view.store.availableBytes = 2;
    expect(await status()).toBe('critical');
  });

  it('does not cover another damaged object of the account, or one beyond the list', async () => {
    const { harness, mute, status } = member();
    const find = (name: string, damagedCount = 1) => {
      const run = harness.do({ type: 'beginScrub', startedAt: NOON, isPeriodic: false });
      const damaged = [{ kind: 'object', name, problem: 'mismatch' } as const];
      const findings = { objects: 2, snapshots: 0, unhashedSnapshots: 0, bytes: 1, damagedCount, damaged };
      harness.do({ type: 'finishScrub', run, finishedAt: NOON, findings });
      return status();
    };
    await find('/acme/box/a');
    await mute('data-damaged');
    expect(await find('/acme/box/a')).toBe('ok');
    expect([await find('/acme/box/b'), await find('/acme/box/a', 2)]).toEqual(['critical', 'critical']);
  });

  it('does not cover a further loss of the same volume', async () => {
    const { clock, harness, mute, status } = member();
    harness.startNode('n1');
    const { id } = harness.create('db');
    const lose = () => {
      harness.acquire(id, 'n1');
      const { epoch } = harness.volume(id);
      harness.do({ type: 'noteLoss', id, epoch, lostEpoch: epoch, noticedAt: new Date(clock.wallMs()).toISOString() });
      harness.release(id);
    };
    lose();
    await mute('writes-lost');
    clock.advance(1000);
    expect(await status()).toBe('ok');
    lose();
    expect(await status()).toBe('critical');
  });

  it('survives a restart and a snapshot of the registry, but not a recovery', async () => {
    const { harness, doubt, mute } = member();
    doubt('db');
    const muted = await mute('volumes-doubtful');
    const copy = new Registry();
    copy.load(harness.registry.entries());
    expect([copy.mutes(), harness.reload().mutes()]).toMatchObject([[muted], [muted]]);
    harness.do({ type: 'recover', incarnation: 1 });
    expect([harness.registry.mutes(), harness.reload().mutes()]).toEqual([[], []]);
  });

  it('needs a known code and a current finding', async () => {
    await expect(member().mute('constructor')).rejects.toMatchObject({ code: 'invalid-argument' });
    await expect(member().unmuteFinding({ code: 'nodedown' })).rejects.toMatchObject({ code: 'invalid-argument' });
    await expect(member().mute('node-down')).rejects.toThrow("no finding 'node-down'");
  });
});
