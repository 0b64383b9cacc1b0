/** The admin requests and the uploads of a run. While faults occur, each of them may fail. */
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { ArchipelagoError, DEFAULT_CLASS, type Generation } from '../../../src/base/index.ts';
import type { ObjectName } from '../../../src/blocker/index.ts';
import { BLOCK_BYTES, BLOCKS, Disk } from './guests.ts';
import { checkPresent } from './pools.ts';
import type { Run } from './run.ts';

export const ADDED_CLASSES = ['cold', 'fast'];
export const CLASSES = [DEFAULT_CLASS, ...ADDED_CLASSES];
const MAX_SNAPSHOTS = 3;
/** The registry has not allocated it, so GC leaves its objects alone. */
const UPLOAD_GENERATION = (2 ** 31) as Generation;

export class Operator {
  readonly disks = new Set<Disk>();
  /** The acknowledged objects that have not been deleted. */
  readonly uploads = new Set<ObjectName>();
  private readonly run: Run;
  /** The pool of each class, until it is deleted. */
  private readonly pools = new Map<string, string>();
  /** The number of requests in flight that may add each class. */
  private readonly additions = new Map<string, number>();

  constructor(run: Run) {
    this.run = run;
  }

  ofKind(kind: Disk['kind']): Disk[] {
    return [...this.disks].filter((disk) => disk.kind === kind);
  }

  async createVolume(name: string): Promise<Disk | null> {
    const body = { name, size: BLOCKS * BLOCK_BYTES, blockSize: BLOCK_BYTES, class: this.run.pick(CLASSES)! };
    const isCreated = await this.ask('create', `${name} in ${body.class}`, (ask) => ask('createVolume', { body }));
    return isCreated ? this.add(new Disk(name, 'volume')) : null;
  }

  async clone(): Promise<Disk | null> {
    const { run } = this;
    const origin = run.pick(this.ofKind('snapshot'));
    if (origin === undefined) return null;
    const body = { name: `c${run.uniqueNumber()}`, class: run.pick(CLASSES)! };
    const isCreated = await this.ask('clone', `${origin.name} as ${body.name} in ${body.class}`, (ask) =>
      ask('cloneSnapshot', { name: origin.name, body }),
    );
    return isCreated ? this.add(new Disk(body.name, 'volume', origin)) : null;
  }

  /** Removes a snapshot instead if there are enough. */
  async snapshot(): Promise<void> {
    const { run } = this;
    const snapshots = this.ofKind('snapshot');
    if (snapshots.length >= MAX_SNAPSHOTS) return this.remove(run.pick(snapshots)!);
    const volume = run.pick(this.ofKind('volume'))!;
    const snapshot = new Disk(`${volume.name}@s${run.uniqueNumber()}`, 'snapshot', volume);
    volume.pending.add(snapshot);
    const isTaken = await this.ask('snapshot', snapshot.name, (ask) =>
      ask('snapshotVolume', { name: volume.name, body: { name: snapshot.name } }),
    );
    volume.pending.delete(snapshot);
    if (isTaken) this.add(snapshot);
  }

  async move({ name }: Disk, className: string, inherited: boolean): Promise<void> {
    await this.ask('move', `${name} to ${className}${inherited ? ' --inherited' : ''}`, (ask) =>
      ask('moveVolume', { name, body: { class: className, inherited, bytesPerSecond: 0 } }),
    );
  }

  async cancelMove({ name }: Disk): Promise<void> {
    if (this.run.registry.byName(name)?.move?.state === 'running')
      await this.ask('cancellation', name, (ask) => ask('cancelMove', { name }));
  }

  async collect(): Promise<void> {
    await this.ask('gc run', '', (ask) => ask('collect', { query: { now: true } }));
  }

  async addClass(name: string): Promise<void> {
    const pool = this.pools.get(name) ?? `${name}-${this.run.uniqueNumber()}`;
    this.pools.set(name, pool);
    this.additions.set(name, (this.additions.get(name) ?? 0) + 1);
    const isAdded = await this.ask('class create', pool, (ask) => ask('createClass', { body: { name, pool } }));
    // A failed request may still take effect.
    if (isAdded) this.additions.set(name, this.additions.get(name)! - 1);
  }

  /** Then deletes the pool, unless the class is being added again. */
  async removeClass(name: string): Promise<void> {
    const { run } = this;
    const { content } = run.cluster;
    if (!(await this.ask('class rm', name, (ask) => ask('removeClass', { name, query: { acceptLoss: false } }))))
      return;
    const pool = this.pools.get(name);
    const isListed = content.classList!.classes.some((entry) => entry.name === name);
    if (pool === undefined || isListed || this.additions.get(name)) return;
    run.note('pool deletion', pool);
    this.pools.delete(name);
    content.pool(pool).isLost = true;
  }

  /** Stores an object as a gateway does, and soon deletes it. */
  async upload(className: string): Promise<void> {
    const { run } = this;
    const gateway = run.cluster.startProcess(null);
    const name = { generation: UPLOAD_GENERATION, index: run.uniqueNumber() };
    try {
      await gateway.classes.list();
      gateway.host.pause(150 * run.random.unit());
      await gateway.store.writeBlock(name.generation, name.index, Uint8Array.of(1), className);
    } catch (error) {
      if (!(error instanceof ArchipelagoError) || error.code === 'internal') throw error;
      return run.count('refused upload');
    }
    run.count('upload');
    this.uploads.add(name);
    await run.sleep(200 * run.random.unit());
    checkPresent(run, [name]);
    this.uploads.delete(name);
    await gateway.store.remove('object', [name]);
    run.cluster.crash(gateway);
  }

  private async remove(snapshot: Disk): Promise<void> {
    const { name } = snapshot;
    snapshot.isRemoved = true;
    this.disks.delete(snapshot);
    await this.ask('removal', name, (ask) =>
      ask('removeVolume', { name, query: { ifExists: false, permanent: true } }),
    );
  }

  private add(disk: Disk): Disk {
    this.disks.add(disk);
    return disk;
  }

  /** Resolves to true if the request has succeeded. */
  private async ask(event: string, details: string, send: (ask: AdminRequest) => Promise<unknown>): Promise<boolean> {
    const { run } = this;
    const [node, wasDisturbed] = [run.anyNode(), run.isDisturbed];
    run.remark(`${event} ${details} at ${node.name}`);
    const outcome = await run.at(node, send(node.admin.request));
    if (!(outcome instanceof ArchipelagoError)) {
      run.count(event);
      return true;
    }
    const text = `${event} ${details} fails with ${outcome.code}: ${outcome.message}`;
    if (!wasDisturbed) run.violate('available', text);
    run.remark(text);
    run.count(`${event} refused`);
    return false;
  }
}
