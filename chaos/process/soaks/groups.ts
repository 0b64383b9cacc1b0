/**
 * A writer writes each number first to one volume and then to another, at another owner. At every instant the first
 * volume is therefore equal to the second, or one ahead. Each group snapshot must show such a state, while nodes are
 * killed and the volumes migrate. Pairs of plain snapshots serve as the control: the same check must find torn ones.
 */
import { ArchipelagoError, Prng, SECTOR_BYTES } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { type Cluster, startCluster } from '../cluster.ts';
import { connectAsNewClient } from '../new-client.ts';
import { countFor, type Soak } from '../soak.ts';
import { eventually, sleep } from '../wait.ts';

const VOLUMES = ['log', 'data'];
const GROUPS_A_MINUTE = 100;
const GROUPS_PER_KILL = 10;
const PLAIN_PAIRS = 10;

export const soak: Soak = {
  name: 'groups',
  summary: 'group snapshots of two volumes at two owners are never torn, under kills and migrations',
  minutes: 2,
  async run({ minutes, seed, note, atEnd, signal, upArguments = [] }) {
    const cluster = await startCluster(atEnd, ...upArguments);
    for (const name of VOLUMES) await cluster.createVolume(name, '8M');
    const run = new GroupRun(cluster, new Prng(seed), note);
    const writing = run.write();
    try {
      await Promise.race([writing, run.takeSnapshots(countFor(minutes, GROUPS_A_MINUTE), signal)]);
    } finally {
      run.isOver = true;
    }
    await writing;
    return run.counts;
  },
};

class GroupRun {
  readonly counts = { groups: 0, kills: 0, migrations: 0, retries: 0, rounds: 0, tornPlainPairs: 0, violations: 0 };
  isOver = false;
  private readonly cluster: Cluster;
  private readonly prng: Prng;
  private readonly note: (line: string) => void;
  /** How long the last group without a fault took. A fault starts within that time. */
  private groupMs = 50;

  constructor(cluster: Cluster, prng: Prng, note: (line: string) => void) {
    this.cluster = cluster;
    this.prng = prng;
    this.note = note;
  }

  async write(): Promise<void> {
    const clients = new Map<string, NbdClient>();
    const writeTo = async (volume: string, node: string, sector: Buffer) => {
      const client = clients.get(volume) ?? (await connectAsNewClient(this.cluster.uri(volume, node)));
      // A client whose write fails is not used again.
      clients.delete(volume);
      await client.write(0, sector).catch(async (error: unknown) => {
        await client.close();
        throw error;
      });
      return clients.set(volume, client);
    };
    const prng = this.prng.fork();
    for (; !this.isOver; this.counts.rounds++) {
      const sector = Buffer.alloc(SECTOR_BYTES);
      sector.writeUInt32BE(this.counts.rounds + 1);
      for (const volume of VOLUMES) await this.atAnyNode((node) => writeTo(volume, node, sector), prng);
    }
    for (const client of clients.values()) await client.close();
  }

  async takeSnapshots(groups: number, signal: AbortSignal): Promise<void> {
    const { cluster, counts } = this;
    for (let pair = 0; pair < PLAIN_PAIRS; pair++) {
      await this.separateOwners();
      for (const name of VOLUMES)
        await cluster.admin('n1').request('snapshotVolume', { name, body: { name: `${name}@plain-${pair}` } });
      if ((await this.problemOf(`plain-${pair}`, 0)) !== null) counts.tornPlainPairs++;
    }
    if (counts.tornPlainPairs === 0) throw new Error('the check found no torn pair among the plain snapshots');
    for (; counts.groups < groups && !signal.aborted; counts.groups++) {
      await this.separateOwners();
      const [suffix, acknowledged, startedMs] = [`group-${counts.groups}`, counts.rounds, performance.now()];
      const fault = this.startFault();
      await Promise.all([this.takeGroup(suffix), fault]);
      if (fault === null) this.groupMs = performance.now() - startedMs;
      const problem = await this.problemOf(suffix, acknowledged);
      if (problem === null) continue;
      counts.violations++;
      this.note(problem);
    }
  }

  /** A partial group would make the retry fail with `exists`. */
  private async takeGroup(suffix: string): Promise<void> {
    let attempts = 0;
    await this.atAnyNode((node) => {
      const query = { ifMissing: attempts++ > 0 };
      return this.cluster.admin(node).request('snapshotGroup', { query, body: { suffix, volumes: VOLUMES } });
    });
    if (attempts > 1) this.counts.retries++;
  }

  private startFault(): Promise<void> | null {
    const { cluster, counts, prng } = this;
    const node = cluster.names[prng.below(cluster.names.length)]!;
    const due = sleep(prng.unit() * this.groupMs);
    if ((counts.groups + 1) % GROUPS_PER_KILL !== 0)
      return prng.chance(0.5) ? due.then(() => this.migrate(VOLUMES[prng.below(2)]!, node)) : null;
    return due.then(async () => {
      await cluster.kill(node);
      counts.kills++;
      this.note(`killed ${node} during group ${counts.groups}`);
      await cluster.start(node);
      await cluster.ready();
    });
  }

  /** Also waits until the writer makes progress, because snapshots of idle volumes cannot be torn. */
  private async separateOwners(): Promise<void> {
    const { cluster, counts } = this;
    const { rounds } = counts;
    await eventually('the writer continues', () => counts.rounds > rounds + 1);
    const [first, second] = await this.atAnyNode(() => Promise.all(VOLUMES.map((name) => cluster.owner(name))));
    if (first === second) await this.migrate('data', cluster.names.find((name) => name !== first)!);
  }

  private async migrate(name: string, to: string): Promise<void> {
    const { from } = await this.atAnyNode((node) =>
      this.cluster.admin(node).request('migrateVolume', { name, body: { to } }),
    );
    if (from !== to) this.counts.migrations++;
  }

  private async problemOf(suffix: string, acknowledged: number): Promise<string | null> {
    const [first, second] = [await this.numberIn(`log@${suffix}`), await this.numberIn(`data@${suffix}`)];
    if (first !== second && first !== second + 1) return `${suffix} is torn: ${first} and ${second}`;
    return second < acknowledged ? `${suffix} has ${second}, but ${acknowledged} was acknowledged before` : null;
  }

  private numberIn(snapshot: string): Promise<number> {
    return this.atAnyNode(async (node) => {
      const client = await NbdClient.connect(this.cluster.uri(snapshot, node));
      return Buffer.from(await client.read(0, SECTOR_BYTES).finally(() => client.close())).readUInt32BE();
    });
  }

  /** Retries after the errors that a dead node causes. */
  private atAnyNode<Result>(request: (node: string) => Promise<Result>, prng = this.prng) {
    const { names } = this.cluster;
    return eventually('a node serves the request', () =>
      request(names[prng.below(names.length)]!).catch((error: unknown) => {
        if (['unavailable', 'timeout', 'stale-epoch'].includes(ArchipelagoError.from(error, 'soak').code)) return null;
        throw error;
      }),
    );
  }
}
