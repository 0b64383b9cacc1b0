/**
 * Voter replacement, zones and the search for the cluster, over real Raft members and registries on a manual clock.
 * Two nodes are connected only while each lists the other as a member. Checked throughout: the voter count never falls.
 */
import { afterEach, expect, it } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import type { ClusterLinks, Member } from '../../../src/cluster/cluster-links.ts';
import { encodeJson } from '../../../src/cluster/joining.ts';
import { Membership } from '../../../src/cluster/membership/membership.ts';
import { type Command, LATEST_LEVEL, propose, Registry } from '../../../src/registry/index.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { Cluster } from '../../raft/support/cluster.ts';
import { longOnly } from '../../support/long-only.ts';

/** By node name. */
type Settings = Record<string, { zone?: string; voter?: boolean }>;

const memberOf = (name: string): Member => ({ name, peerId: `peer${name}`, controlAddresses: [] });

class World {
  cluster!: Cluster;
  readonly nodes = new Map<string, { membership: Membership; registry: Registry; peers: () => readonly Member[] }>();
  readonly queries: { from: string; atMs: number; isNewConnection: boolean }[] = [];
  readonly changes: string[] = [];
  storedLeader: string | null = null;
  private readonly firstMembers = new Map<string, string[]>();
  private founders: string[] = [];
  private settings: Settings = {};
  private replaceVoterAfterMs = 0;
  private lastChange = 0;
  private registry = new Registry();

  static async start(founders: string, settings: Settings = {}, replaceVoterAfterMs = 6_000): Promise<World> {
    const world = new World();
    world.founders = founders.split(' ');
    world.settings = settings;
    world.replaceVoterAfterMs = replaceVoterAfterMs;
    const overrides = {
      get stateMachine() {
        world.registry = new Registry();
        return world.registry;
      },
      onVotersChanged: (index: number, voters: readonly string[], previous: readonly string[]) => {
        if (index > world.lastChange) world.changes.push(`${previous.join(' ')} > ${voters.join(' ')}`);
        world.lastChange = Math.max(world.lastChange, index);
        expect(voters.length).toBeGreaterThanOrEqual(previous.length);
      },
    };
    world.cluster = await Cluster.start([], { overrides });
    world.cluster.allow = (from, to) => world.areLinked(from, to);
    for (const name of world.founders) await world.open(name);
    for (const name of world.founders) await world.register(name);
    await world.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    return world;
  }

  get leader(): string {
    return this.cluster.leaders()[0] ?? '';
  }

  get voters(): string {
    return this.leader === '' ? '' : this.cluster.node(this.leader).status().voters.join(' ');
  }

  async join(names: string): Promise<void> {
    for (const name of names.split(' ')) {
      const members = this.nodes.get(this.leader)!.registry.nodes();
      this.firstMembers.set(
        name,
        members.map((member) => member.name),
      );
      await this.register(name);
      await this.open(name);
    }
  }

  async open(name: string): Promise<void> {
    const raft = await this.cluster.open(name, { bootstrap: this.founders.includes(name) ? this.founders : [] });
    const { registry } = this;
    let peers: readonly Member[] = [];
    const ask = async (other: string, isNewConnection: boolean) => {
      this.queries.push({ from: name, atMs: this.cluster.clock.nowMs(), isNewConnection });
      return this.nodes.get(other)!.membership.standingOf(name);
    };
    const links = {
      setMembers: (members: readonly Member[]) => {
        peers = members;
      },
      isConnected: (other: string) => this.areLinked(name, other),
      call: (other: string) => ask(other, false),
      requestOnce: async ({ peerId }: Member) => encodeJson(await ask(peerId.slice('peer'.length), true)),
    } as unknown as ClusterLinks;
    const { replaceVoterAfterMs } = this;
    const membership = new Membership({
      self: name,
      config: {
        clusterId: 'c',
        voter: true,
        replaceVoterAfterMs,
        raft: { electionTimeoutMs: 1_000 },
        ...this.settings[name],
      },
      raft,
      registry,
      links,
      firstMembers: (this.firstMembers.get(name) ?? this.founders).map(memberOf),
      alone: Promise.resolve(),
      hasLease: () => raft.status().leader === this.leader && registry.node(this.leader) !== null,
      leaderNotice: {
        read: async () => (this.storedLeader === null ? null : memberOf(this.storedLeader)),
        step: () => {},
      },
      clock: this.cluster.clock,
      log: silentLog,
      onRemoved: () => {},
    });
    registry.onChange(() => membership.refreshLinks());
    this.nodes.set(name, { membership, registry, peers: () => peers });
  }

  async kill(names: string): Promise<void> {
    for (const name of names.split(' ')) {
      this.nodes.get(name)!.membership.stop();
      this.nodes.delete(name);
      await this.cluster.kill(name);
    }
  }

  /** Resolves to the simulated seconds that it took. */
  async reach(voters: string | RegExp): Promise<number> {
    const startMs = this.cluster.clock.nowMs();
    const isReached = () => (typeof voters === 'string' ? this.voters === voters : voters.test(this.voters));
    await this.cluster.until(
      () => isReached() && this.cluster.node(this.leader).coreStatus().membershipSettled,
      `the voters are ${voters}`,
    );
    return (this.cluster.clock.nowMs() - startMs) / 1000;
  }

  async follows(name: string): Promise<void> {
    const { registry } = this.nodes.get(name)!;
    const isCurrent = () => this.cluster.node(name).status().voters.join(' ') === this.voters;
    await this.cluster.until(() => registry.node(this.leader) !== null && isCurrent(), `${name} follows`);
  }

  async do(command: Command): Promise<unknown> {
    await this.cluster.until(() => this.leader !== '', 'a leader');
    return this.cluster.settle(propose(this.cluster.node(this.leader), command as never), command.type);
  }

  private register(name: string): Promise<unknown> {
    return this.do({ type: 'startNode', ...memberOf(name), dataAddresses: [], version: versionOf(LATEST_LEVEL) });
  }

  private areLinked(one: string, other: string): boolean {
    const lists = (node: string, peer: string) =>
      this.nodes
        .get(node)
        ?.peers()
        .some(({ name }) => name === peer);
    return lists(one, other) === true && lists(other, one) === true;
  }
}

let world: World;

afterEach(async () => {
  for (const { membership } of world.nodes.values()) membership.stop();
  await world.cluster.stop();
});

longOnly(it)(
  'replaces each voter 60 s after its own death, also if the second death is that of the leader',
  async () => {
    world = await World.start('a b c d e f g', {}, 60_000);
    await world.join('x y');
    const { leader } = world;
    const first = leader === 'a' ? 'b' : 'a';
    await world.kill(first);
    await world.cluster.pass(40_000);
    await world.kill(leader);
    expect(Math.abs(40 + (await world.reach(/x$/)) - 61)).toBeLessThanOrEqual(1);
    expect(world.voters).toContain(leader);
    expect(Math.abs((await world.reach(/x y$/)) - 40)).toBeLessThanOrEqual(1);
    expect(world.cluster.node(world.leader).status().learners).toEqual([first, leader].sort());
    expect(world.changes).toHaveLength(2);
  },
);

it('keeps the vote of a node that returns in time, or that has no successor', async () => {
  world = await World.start('a b c', { x: { voter: false } });
  const [victim] = ['a', 'b'].filter((name) => name !== world.leader) as [string];
  await world.join('x');
  await world.cluster.pass(4_000);
  await world.kill(victim);
  await world.cluster.pass(10_000);
  await world.open(victim);
  await world.join('y');
  for (let round = 0; round < 3; round++) {
    await world.cluster.pass(1_000);
    await world.kill(victim);
    await world.cluster.pass(4_000);
    await world.open(victim);
  }
  expect(world.changes).toEqual([]);
});

it('replaces a voter that is connected but receives no entries, and not by such a learner', async () => {
  world = await World.start('a b c d e f g');
  await world.join('x y');
  await world.follows('x');
  const [victim] = ['a', 'b'].filter((name) => name !== world.leader) as [string];
  const { allow } = world.cluster;
  world.cluster.allow = (from, to, frame) => to !== victim && to !== 'x' && allow(from, to, frame);
  await world.do({ type: 'requestCollection' });
  await world.reach(/g y$/);
  expect(world.voters).not.toContain(victim);
});

it('spreads the votes over the zones, and again when a zone returns', async () => {
  const names = 'a1 a2 a3 a4 a5 b1 b2 b3 c1 c2'.split(' ');
  world = await World.start('a1 a2 a3 a4 a5', Object.fromEntries(names.map((name) => [name, { zone: name[0]! }])));
  await world.join('b1 b2 b3 c1 c2');
  const balanced = /^a. a. (a. b. b.|b. b. b.) c1 c2$/;
  await world.reach(balanced);
  await world.kill('c1 c2');
  await world.reach(/^(a. ){4}b1 b2 b3$/);
  await world.open('c1');
  await world.open('c2');
  await world.reach(balanced);
  const { length } = world.changes;
  await world.cluster.pass(10_000);
  expect(world.changes).toHaveLength(length);
});

it('moves the vote and the leadership away from a node that restarts with voter = false', async () => {
  const settings: Settings = {};
  world = await World.start('a b c', settings);
  await world.join('x');
  settings.a = { voter: false };
  await world.kill('a');
  await world.open('a');
  await world.cluster.until(() => {
    if (world.leader !== '') world.cluster.node(world.leader).transferLeadership('a');
    return world.leader === 'a';
  }, 'a leads');
  await world.reach('b c x');
});

/** Returns with the voters x, y and z, which joined while `old` was away. */
async function replaceAllVoters(): Promise<void> {
  world = await World.start('a b c', { old: { voter: false }, bystander: { voter: false } });
  await world.join('old bystander');
  await world.follows('old');
  await world.kill('old');
  for (const [dead, successor] of ['a x', 'b y', 'c z'].map((pair) => pair.split(' ') as [string, string])) {
    await world.join(successor);
    await world.follows(successor);
    await world.do({ type: 'removeNode', ...memberOf(dead), force: true });
    await world.reach(new RegExp(`^[^${dead}]*${successor}$`));
    await world.kill(dead);
  }
}

it('finds voters that joined while it was away through another member', async () => {
  await replaceAllVoters();
  await world.open('old');
  await world.follows('old');
});

it('finds them through the store if all members on its list are gone', async () => {
  await replaceAllVoters();
  await world.kill('bystander');
  await world.open('old');
  await world.cluster.pass(10_000);
  expect(world.cluster.node('old').status().leader).toBeNull();
  world.storedLeader = world.leader;
  await world.follows('old');
});

it('drops a hint that names no member once it has a leader', async () => {
  world = await World.start('a b c');
  world.storedLeader = 'stranger';
  const peers = () =>
    world.nodes
      .get('a')!
      .peers()
      .map(({ name }) => name);
  await world.kill('b c');
  await world.cluster.until(() => peers().includes('stranger'), 'the hint');
  await world.open('b');
  await world.cluster.until(() => !peers().includes('stranger'), 'no hint');
});

it('queries three members at a time without a leader, mostly over its links, and ever more rarely', async () => {
  world = await World.start('a b c d e f g');
  await world.join('x y');
  await world.follows('x');
  await world.kill(
    [world.leader, ...['a', 'b', 'c', 'd'].filter((name) => name !== world.leader)].slice(0, 4).join(' '),
  );
  world.queries.length = 0;
  await world.cluster.pass(45_000);
  const own = world.queries.filter(({ from }) => from === 'x');
  const rounds = [...Map.groupBy(own, ({ atMs }) => atMs).values()];
  const newConnections = rounds.map((round) => round.filter(({ isNewConnection }) => isNewConnection).length);
  expect(rounds.map((round) => round.length)).toEqual([3, 3, 3, 3, 3]);
  expect(newConnections).toEqual([0, 1, 1, 1, 1]);
});
