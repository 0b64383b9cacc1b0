/** Unit tests for both sides of a lease. `simulation.system.test.ts` tests them together. */
import { describe, expect, it } from 'vitest';
import type { LivenessEpoch } from '../../../src/base/index.ts';
import { LeaseHolder } from '../../../src/registry/leases/core/holder.ts';
import { LeaseTable, type RegisteredNode, type RevokedVolume } from '../../../src/registry/leases/core/table.ts';

const life = (value: number) => value as LivenessEpoch;
const TIMING = { leaseMs: 2000, driftMs: 100 };
const TICK_MS = 50;

describe('the holder', () => {
  function holder(livenessEpoch = 3): LeaseHolder {
    const made = new LeaseHolder();
    made.begin(life(livenessEpoch));
    return made;
  }
  const answer = (appliedIndex = 10, livenessEpoch = 3) => ({
    livenessEpoch: life(livenessEpoch),
    leaseMs: 2000,
    appliedIndex,
  });

  it('counts from when the heartbeat was sent', () => {
    const made = holder();
    expect(made.deadline).toBe(Number.NEGATIVE_INFINITY);
    expect(made.handleResponse(answer(), 1000, 10)).toBe(true);
    expect(made.deadline).toBe(3000);
  });

  it('keeps the latest deadline when responses are reordered or duplicated', () => {
    const made = holder();
    made.handleResponse(answer(), 1500, 10);
    expect(made.handleResponse(answer(), 1000, 10)).toBe(false);
    expect(made.handleResponse(answer(), 1500, 10)).toBe(false);
    expect(made.deadline).toBe(3500);
  });

  it('ignores a response until it has applied the response’s index', () => {
    const made = holder();
    expect(made.handleResponse(answer(12), 1000, 10)).toBe(false);
    expect(made.applied(11)).toBe(false);
    expect(made.applied(12)).toBe(true);
    expect(made.deadline).toBe(3000);
  });

  it('has no lease in a liveness epoch for which none was granted', () => {
    const made = holder();
    made.handleResponse(answer(10), 1000, 10);
    made.handleResponse(answer(12), 1100, 10);
    made.begin(life(4));
    expect(made.deadline).toBe(Number.NEGATIVE_INFINITY);
    expect(made.applied(12)).toBe(false);
    // A late response for the previous liveness epoch.
    expect(made.handleResponse(answer(), 1500, 20)).toBe(false);
    expect(made.handleResponse(answer(20, 4), 1500, 20)).toBe(true);
    made.begin(null);
    expect(made.handleResponse(answer(20, 4), 1600, 20)).toBe(false);
  });
});

describe('the leader', () => {
  const node = (name: string, livenessEpoch = 1, alive = true): RegisteredNode => ({
    name,
    livenessEpoch: life(livenessEpoch),
    alive,
  });
  const names = (ended: { nodes: readonly { node: string }[] }) => ended.nodes.map((each) => each.node);

  class RegistryHarness {
    now = 0;
    readonly table = new LeaseTable(7, TIMING, 0);
    nodes = [node('a'), node('b')];
    revoked: RevokedVolume[] = [];

    /** Advances time without stalls. Returns the nodes whose expiry was proposed on the last tick. */
    pass(ms: number, beats: readonly string[] = []): string[] {
      let last: string[] = [];
      for (const end = this.now + ms; this.now < end; ) {
        this.now += TICK_MS;
        for (const name of beats) this.beat(name);
        last = names(this.table.tick(this.now, this.nodes, this.revoked));
      }
      return last;
    }

    beat(name: string, cameMs = this.now, livenessEpoch = 1) {
      return this.table.renew(this.nodes.find((each) => each.name === name) ?? null, life(livenessEpoch), cameMs, 5);
    }
  }

  it('grants leases, and expires an unresponsive node after the lease plus the drift allowance', () => {
    const harness = new RegistryHarness();
    expect(harness.beat('a')).toEqual({ livenessEpoch: 1, leaseMs: 2000, appliedIndex: 5 });
    harness.pass(1000, ['a', 'b']);
    expect(harness.pass(2100, ['b'])).toEqual([]);
    expect(harness.pass(TICK_MS, ['b'])).toEqual(['a']);
  });

  it('waits a full lease plus the drift allowance after it is elected', () => {
    const harness = new RegistryHarness();
    expect(harness.pass(2100)).toEqual([]);
    expect(harness.pass(2 * TICK_MS)).toEqual(['a', 'b']);
  });

  it('does not count time during which it was stalled', () => {
    const harness = new RegistryHarness();
    harness.pass(1000, ['a', 'b']);
    harness.now += 5000;
    // The stall counts as one drift allowance.
    expect(harness.pass(2050)).toEqual([]);
    expect(harness.pass(TICK_MS)).toEqual(['a', 'b']);
  });

  it('expires an unresponsive node despite repeated stalls of its own', () => {
    const harness = new RegistryHarness();
    harness.pass(1000, ['a', 'b']);
    const began = harness.now;
    while (harness.pass(TICK_MS, ['b']).length === 0 && harness.now < began + 10_000) harness.now += 100;
    expect(harness.now - began).toBe(22 * 150 - 100);
  });

  it('counts a heartbeat from its arrival, despite a stall before its confirmation', () => {
    const harness = new RegistryHarness();
    harness.pass(1000, ['a', 'b']);
    const came = harness.now + 25;
    harness.now += 1000;
    expect(harness.pass(TICK_MS, ['b'])).toEqual([]);
    harness.beat('a', came);
    expect(harness.pass(1950, ['b'])).toEqual([]);
    expect(harness.pass(2 * TICK_MS, ['b'])).toEqual(['a']);
  });

  it('never renews a lease after proposing its expiry, and repeats the proposal until it applies', () => {
    const harness = new RegistryHarness();
    harness.pass(2200, ['b']);
    expect(harness.beat('a')).toBeNull();
    expect(harness.pass(500, ['a', 'b'])).toEqual(['a']);
    harness.nodes = [node('a', 1, false), node('b')];
    expect(harness.pass(500, ['a', 'b'])).toEqual([]);
    expect(harness.beat('a')).toBeNull();
    harness.nodes = [node('a', 2), node('b')];
    expect(harness.beat('a')).toBeNull();
    expect(harness.beat('a', harness.now, 2)?.livenessEpoch).toBe(2);
    expect(harness.pass(2000, ['b'])).toEqual([]);
    expect(harness.pass(300, ['b'])).toEqual(['a']);
  });

  it('counts a late-confirmed heartbeat from its arrival, and ignores it once expiry is proposed', () => {
    const harness = new RegistryHarness();
    harness.pass(1000, ['a', 'b']);
    const came = harness.now;
    harness.pass(1500, ['b']);
    expect(harness.beat('a', came + 500)).not.toBeNull();
    expect(harness.pass(1100, ['b'])).toEqual([]);
    expect(harness.pass(TICK_MS, ['b'])).toEqual(['a']);
    expect(harness.beat('a', harness.now - 1000)).toBeNull();
  });

  it('denies a lease unless the registry has the node alive in that liveness epoch', () => {
    const harness = new RegistryHarness();
    expect(harness.beat('stranger')).toBeNull();
    expect(harness.beat('a', 0, 2)).toBeNull();
    harness.nodes = [node('a', 1, false)];
    expect(harness.beat('a')).toBeNull();
  });

  it('ends a revoked ownership after one lease plus the drift allowance, despite heartbeats', () => {
    const harness = new RegistryHarness();
    harness.pass(1000, ['a', 'b']);
    const volume = { id: 4, epoch: 9 } as RevokedVolume;
    harness.revoked = [volume];
    harness.pass(2150, ['a', 'b']);
    expect(harness.table.tick(harness.now, harness.nodes, harness.revoked).volumes).toEqual([]);
    harness.pass(TICK_MS, ['a', 'b']);
    expect(harness.table.tick(harness.now, harness.nodes, harness.revoked).volumes).toEqual([volume]);
    // A new ownership that is revoked again needs a new wait.
    const again = { ...volume, epoch: 10 } as RevokedVolume;
    expect(harness.table.tick(harness.now, harness.nodes, [again]).volumes).toEqual([]);
  });
});
