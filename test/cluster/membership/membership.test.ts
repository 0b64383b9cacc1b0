/**
 * The leader's reconciliation over real Raft members and registries, on a manual clock. The configuration converges on
 * the registry however often the leader changes. Checked after each step: no node votes before it has started or after
 * it has left the configuration.
 */
import { afterEach, expect, it } from 'vitest';
import { Prng, silentLog } from '../../../src/base/index.ts';
import type { ClusterLinks } from '../../../src/cluster/cluster-links.ts';
import { Membership } from '../../../src/cluster/membership/membership.ts';
import { type Command, LATEST_LEVEL, propose, Registry } from '../../../src/registry/index.ts';
import { Cluster } from '../../raft/support/cluster.ts';
import { hashOf } from '../../registry/harness.ts';

const FIRST = ['n1', 'n2', 'n3'];
const INVITATION = { id: 'i', secretHash: hashOf('i'), expiresAtMs: 1_000_000 };

class World {
  readonly registries = new Map<string, Registry>();
  readonly memberships = new Map<string, Membership>();
  readonly toldRemoved = new Set<string>();
  cluster!: Cluster;
  linkRefreshes = 0;
  /** The members to which each node has links. */
  readonly linked = new Map<string, string[]>();
  private made: Registry | null = null;

  static async start(seed: number): Promise<World> {
    const world = new World();
    const remember = (registry: Registry) => {
      world.made = registry;
      return registry;
    };
    const overrides = {
      // Called again for each member that is opened.
      get stateMachine() {
        return remember(new Registry());
      },
      onLeaderChange: () => {
        for (const membership of world.memberships.values()) membership.kick();
      },
    };
    world.cluster = await Cluster.start([], { seed, overrides });
    for (const name of FIRST) await world.open(name, FIRST);
    for (const name of FIRST) await world.started(name);
    return world;
  }

  async open(name: string, bootstrap: readonly string[] = [], configured = FIRST): Promise<void> {
    const raft = await this.cluster.open(name, { bootstrap });
    const registry = this.made as Registry;
    this.registries.set(name, registry);
    const links = {
      setMembers: (members: readonly { name: string }[]) => {
        this.linkRefreshes++;
        this.linked.set(
          name,
          members.map((member) => member.name),
        );
      },
      isConnected: (other: string) =>
        this.cluster.members.has(other) && !this.hasLeft(name, other) && !this.hasLeft(other, name),
      requestOnce: (asked: { peerId: string }) =>
        Promise.resolve(Buffer.from(JSON.stringify({ removed: this.hasLeft(asked.peerId.slice(4), name) }))),
    } as unknown as ClusterLinks;
    const first = configured.map((each) => ({ name: each, peerId: `peer${each}`, controlAddresses: [] }));
    const membership = new Membership({
      self: name,
      config: { clusterId: 'c', voter: true, replaceVoterAfterMs: 60_000, raft: { electionTimeoutMs: 1_000 } },
      hasLease: () => true,
      raft,
      registry,
      links,
      firstMembers: first,
      alone: Promise.resolve(),
      clock: this.cluster.clock,
      log: silentLog,
      onRemoved: () => this.toldRemoved.add(name),
    });
    registry.onChange(() => membership.membersChanged());
    this.memberships.set(name, membership);
  }

  hasLeft(asked: string, about: string): boolean {
    return this.cluster.members.has(asked) && (this.memberships.get(asked)?.hasLeft(about) ?? false);
  }

  async close(name: string): Promise<void> {
    this.memberships.get(name)?.stop();
    this.memberships.delete(name);
    await this.cluster.kill(name);
  }

  do(via: string, command: Command): Promise<unknown> {
    return this.cluster.settle(propose(this.cluster.node(via), command as never, { timeoutMs: 50_000 }), command.type);
  }

  started(name: string): Promise<unknown> {
    return this.do(name, {
      type: 'startNode',
      name,
      peerId: `peer${name}`,
      controlAddresses: [],
      dataAddresses: [],
      version: '1.0.0',
    });
  }

  async redeemed(via: string, name: string): Promise<void> {
    await this.do(via, { type: 'invite', invitation: INVITATION, nowMs: 1 });
    const who = { name, peerId: `peer${name}`, controlAddresses: [], dataAddresses: [], version: '1.0.0' };
    await this.do(via, {
      type: 'redeem',
      invitationId: INVITATION.id,
      secretHash: INVITATION.secretHash,
      nowMs: 2,
      ...who,
    });
  }

  removed(via: string, name: string): Promise<unknown> {
    return this.do(via, { type: 'removeNode', name, peerId: `peer${name}`, controlAddresses: [], force: true });
  }

  async reach(via: string, wanted: string): Promise<void> {
    await this.cluster.until(() => {
      const { configuration, membershipSettled } = this.cluster.node(via).coreStatus();
      for (const voter of configuration.voters) {
        if (!FIRST.includes(voter))
          expect(this.registries.get(voter)?.node(voter)?.livenessEpoch ?? 1, `${voter} votes`).toBeGreaterThan(0);
      }
      return (
        membershipSettled &&
        [configuration.voters.join(' '), configuration.learners.join(' ')].filter(Boolean).join(' + ') === wanted
      );
    }, `${via} has ${wanted}`);
  }
}

let world: World;

afterEach(async () => {
  for (const membership of world.memberships.values()) membership.stop();
  await world.cluster.stop();
});

it('adds nodes as learners, promotes them when their number allows, and removes them', async () => {
  world = await World.start(1);
  await world.redeemed('n1', 'n4');
  await world.reach('n1', 'n1 n2 n3 + n4');
  // It has joined, but has never started.
  await world.redeemed('n2', 'n5');
  await world.open('n5');
  await world.started('n5');
  await world.reach('n1', 'n1 n2 n3 + n4 n5');
  await world.open('n4');
  await world.cluster.pass(3_000);
  await world.reach('n1', 'n1 n2 n3 + n4 n5');
  await world.started('n4');
  await world.reach('n1', 'n1 n2 n3 n4 n5');
  await world.removed('n1', 'n5');
  await world.cluster.until(() => world.toldRemoved.has('n5'), 'n5 is told');
  expect([...world.toldRemoved]).toEqual(['n5']);
  // A learner keeps reporting its last leader.
  await world.reach('n1', 'n1 n2 n3 + n4');
  await world.removed('n1', 'n4');
  await world.cluster.until(() => world.toldRemoved.has('n4'), 'n4 is told');
});

it('drops a forgotten learner from the configuration and the links, and notifies it when it returns', async () => {
  world = await World.start(1);
  await world.do('n1', { type: 'raiseLevel', level: LATEST_LEVEL });
  await world.redeemed('n1', 'n4');
  await world.do('n1', { type: 'placeNode', name: 'n4', zone: null, voter: false });
  await world.open('n4');
  await world.started('n4');
  await world.reach('n1', 'n1 n2 n3 + n4');
  await world.close('n4');
  // Both apply before the leader changes the configuration.
  await Promise.all([world.removed('n1', 'n4'), world.do('n1', { type: 'forgetNodes', names: ['n4'] })]);
  expect(world.registries.get('n1')!.removedNodes()).toEqual([]);
  await world.reach('n1', 'n1 n2 n3');
  await world.close('n2');
  await world.open('n2', FIRST, [...FIRST, 'n4']);
  await world.cluster.pass(3_000);
  expect(world.linked.get('n2')).toEqual(FIRST);
  await world.open('n4');
  await world.cluster.until(() => world.toldRemoved.has('n4'), 'n4 is told');
});

it('replaces a dead voter with a learner, and notifies the old voter when it returns', async () => {
  world = await World.start(2);
  await world.redeemed('n1', 'n4');
  await world.open('n4');
  await world.started('n4');
  await world.reach('n1', 'n1 n2 n3 + n4');
  await world.close('n2');
  await world.cluster.pass(5_000);
  await world.reach('n1', 'n1 n2 n3 + n4');
  await world.removed('n1', 'n2');
  await world.reach('n1', 'n1 n3 n4');
  const { term } = world.cluster.node('n1').status();
  await world.open('n2', FIRST);
  await world.cluster.until(() => world.toldRemoved.has('n2'), 'n2 is told');
  expect(world.cluster.node('n1').status().term, 'nobody was disturbed').toBe(term);
});

it.each([1, 2, 3, 4, 5, 6])(
  'continues where a previous leader stopped, and removes leaders (seed %i)',
  async (seed) => {
    world = await World.start(seed);
    const random = new Prng(seed);
    // Leadership moves at any moment from now on, in the middle of every change.
    const { cluster } = world;
    let present = [...FIRST];
    const shake = () => {
      const [leader] = cluster.leaders();
      if (leader !== undefined)
        cluster.node(leader).transferLeadership(present[random.below(present.length)] as string);
      cluster.clock.setTimer(200 + random.below(1_500), shake);
    };
    shake();
    for (const name of ['n4', 'n5']) {
      await world.redeemed('n1', name);
      await world.open(name);
      await world.started(name);
      present.push(name);
    }
    await world.reach('n1', 'n1 n2 n3 n4 n5');
    for (let left = 0; left < 2; left++) {
      const via = present[random.below(present.length)] as string;
      const leader = cluster.leaders()[0] ?? 'n5';
      const name = leader === via ? (present.find((each) => each !== via) as string) : leader;
      await world.removed(via, name);
      present = present.filter((each) => each !== name);
      await cluster.until(() => world.hasLeft(via, name), `${name} has left`);
      await cluster.until(() => world.toldRemoved.has(name), `${name} is told`);
      await world.close(name);
    }
    await world.reach(present[0] as string, present.join(' '));
    expect(world.toldRemoved.size).toBe(2);
  },
);

it('refreshes the links once for all node changes of one event', async () => {
  world = await World.start(1);
  world.linkRefreshes = 0;
  for (let change = 0; change < 100; change++) world.memberships.get(FIRST[0]!)!.membersChanged();
  await Promise.resolve();
  expect(world.linkRefreshes).toBe(1);
});
