/**
 * A client that clones volumes from objects, copies snapshots to objects, and writes to volumes. It tracks the exact
 * content of each. It retries a request at any node until it gets a response, and never reuses a name, so an earlier
 * attempt that is applied late is harmless.
 */
import { ArchipelagoError, type Prng, SECTOR_BYTES } from '../../src/base/index.ts';
import type { NbdClient } from '../../src/nbd/client.ts';
import { Violation } from '../checkers/checker.ts';
import type { Cluster } from './cluster.ts';
import { CONTAINER } from './file-client.ts';
import { ACCOUNT, type FileService, type ObjectResponse, requestObject, type Sent } from './file-service.ts';
import { connectAsNewClient } from './new-client.ts';
import type { Request } from './s3-requests.ts';
import { deleteUpload, hashesOf, newContent, UPLOADS, type Upload } from './uploads.ts';
import { eventually } from './wait.ts';

const TIMEOUT_MS = 45_000;
/** The limit on objects, volumes and snapshots together. */
const MOST = 8;
/** The most by which a clone exceeds its source. */
const LARGE_BYTES = 9 << 20;
const MOST_WRITTEN_BYTES = 200_000;
/** Writes without a flush. */
const MOST_UNFLUSHED = 8;
const SNAPSHOTS = 'snapshots';

export interface DiskClientOptions {
  readonly name: string;
  readonly prng: Prng;
  readonly cluster: Cluster;
  readonly service: FileService;
  readonly signal: AbortSignal;
}

interface Thing {
  readonly kind: 'file' | 'disk' | 'snapshot';
  readonly name: string;
  readonly content: Buffer;
  /** For a volume, its contents since the last flush, oldest first. */
  readonly older: readonly Buffer[];
  /** For an object that is not a plain one in the usual container. */
  readonly upload?: Upload;
}

export class DiskClient {
  readonly counts = { disks: 0, writes: 0, snapshots: 0, files: 0, removals: 0, reads: 0, doubts: 0, s3Images: 0 };
  private readonly options: DiskClientOptions;
  private things: readonly Thing[] = [];
  private names = 0;

  constructor(options: DiskClientOptions) {
    this.options = options;
  }

  async run(): Promise<void> {
    const { prng, signal } = this.options;
    while (!signal.aborted) {
      const thing = this.things[prng.below(MOST)];
      if (thing === undefined) await this.upload();
      else if (prng.chance(0.2)) await this.read(thing, this.anyNode());
      else if (thing.kind === 'disk' && prng.chance(0.7)) await this.write(thing);
      else if (this.things.length === MOST) await this.remove(thing);
      else await this.derive(thing);
    }
  }

  /** Verifies the whole content of every item at a running node. */
  async audit(node: number): Promise<void> {
    for (const thing of this.things) await this.read(thing, node);
  }

  private derive(thing: Thing): Promise<void> {
    if (thing.kind === 'disk') return this.snapshot(thing);
    return this.options.prng.chance(0.6) ? this.clone(thing) : this.copy(thing);
  }

  private async upload(): Promise<void> {
    const { prng } = this.options;
    const name = this.newName();
    const content = newContent(prng, name);
    const methods = Object.values(UPLOADS);
    const upload = await methods[prng.below(methods.length)]!(this.request, name, content);
    this.add('file', name, content, upload);
    if (upload.isS3) this.counts.s3Images++;
  }

  private async copy(from: Thing): Promise<void> {
    const name = this.newName();
    const path = `${CONTAINER}/${name}`;
    if (this.options.prng.chance(0.5)) await this.ask('COPY', pathOf(from), { headers: { destination: path } }, [201]);
    else await this.ask('PUT', path, { headers: { 'x-amz-copy-source': pathOf(from) }, isS3: true }, [200]);
    this.add('file', name, from.content);
  }

  private async clone(source: Thing): Promise<void> {
    const { kind, name: from, content } = source;
    const { prng } = this.options;
    const name = this.newName();
    const size =
      SECTOR_BYTES *
      (Math.ceil(content.length / SECTOR_BYTES) + (prng.chance(0.3) ? prng.below(LARGE_BYTES / SECTOR_BYTES) : 0));
    if (kind === 'snapshot') await this.admin('POST', `/v1/snapshots/${from}/clone?ifMissing=true`, { name, size });
    else
      await this.admin('POST', '/v1/files/clone?ifMissing=true', {
        name,
        size,
        account: ACCOUNT,
        file: `/${ACCOUNT}/${pathOf(source)}`,
      });
    this.add('disk', name, Buffer.concat([content], size));
  }

  private async snapshot(disk: Thing): Promise<void> {
    const { name: from, content } = await this.flush(disk);
    const name = this.newName();
    await this.admin('POST', `/v1/volumes/${from}/snapshot?ifMissing=true`, { name });
    this.add('snapshot', name, content);
  }

  private async write(disk: Thing): Promise<void> {
    const { prng } = this.options;
    const sectors = disk.content.length / SECTOR_BYTES;
    const first = prng.below(sectors);
    const length = SECTOR_BYTES * (1 + prng.below(Math.min(sectors - first, MOST_WRITTEN_BYTES / SECTOR_BYTES)));
    const [at, bytes] = [
      first * SECTOR_BYTES,
      Buffer.alloc(length, prng.chance(0.2) ? 0 : `${disk.name} ${++this.names} `),
    ];
    await this.attached(disk, this.anyNode, (client) => client.write(at, bytes));
    const content = Buffer.from(disk.content);
    content.set(bytes, at);
    const written = this.change(disk, { content, older: [...disk.older, disk.content] });
    this.counts.writes++;
    if (prng.chance(0.3) || written.older.length === MOST_UNFLUSHED) await this.flush(written);
  }

  /**
   * If a node is killed with a sync in flight, the volume may have lost writes. The next flush reports that once, and
   * writes since the previous flush may be missing.
   */
  private async flush(disk: Thing): Promise<Thing> {
    const isFlushed = async (client: NbdClient): Promise<boolean> => {
      try {
        await client.flush();
        return true;
      } catch (error) {
        if (ArchipelagoError.from(error, 'a flush').code === 'io-error') return false;
        throw error;
      }
    };
    let { content } = disk;
    while (!(await this.attached(disk, this.anyNode, isFlushed))) {
      this.counts.doubts++;
      content = this.left(disk, await this.contentOf(disk, this.anyNode()));
    }
    return this.change(disk, { content, older: [] });
  }

  /** Each sector must have a value that it had at some time since the last flush. */
  private left(disk: Thing, found: Buffer): Buffer {
    const states = [disk.content, ...disk.older];
    for (let at = 0; at < disk.content.length; at += SECTOR_BYTES) {
      const sector = found.subarray(at, at + SECTOR_BYTES);
      if (!states.some((state) => sector.equals(state.subarray(at, at + SECTOR_BYTES))))
        this.expectSame(disk, found, null);
    }
    return found;
  }

  private change(disk: Thing, changed: Pick<Thing, 'content' | 'older'>): Thing {
    const after = { ...disk, ...changed };
    this.things = this.things.map((each) => (each === disk ? after : each));
    return after;
  }

  private async read(thing: Thing, node: number): Promise<void> {
    const download = async () =>
      (await this.ask('GET', pathOf(thing), { isS3: this.options.prng.chance(0.5) }, [200], () => node)).body;
    const found = await (thing.kind === 'file' ? download() : this.contentOf(thing, node));
    // Data may be missing only if a flush reports it.
    const isOther = thing.kind === 'disk' && !thing.content.equals(found);
    this.expectSame(isOther ? await this.flush(thing) : thing, found, node);
    // A snapshot is also readable as an object.
    if (thing.kind === 'snapshot') this.expectSame(thing, await download(), node);
    if (thing.kind !== 'disk' && this.options.prng.chance(0.3)) await this.readHashmap(thing, node);
    this.counts.reads++;
  }

  private async readHashmap(thing: Thing, node: number): Promise<void> {
    const { body } = await this.ask('GET', `${pathOf(thing)}?hashmap&format=json`, {}, [200], () => node);
    const { hashes } = JSON.parse(body.toString()) as { hashes: string[] };
    if (hashes.join() !== hashesOf(thing.content).join())
      throw new Violation('files-are-whole', `the hashmap of ${thing.name} at node ${node + 1} is wrong`);
  }

  private contentOf(thing: Thing, node: number): Promise<Buffer> {
    return this.attached(
      thing,
      () => node,
      async (client) => Buffer.from(await client.read(0, client.sizeBytes)),
    );
  }

  private expectSame({ kind, name, content }: Thing, found: Uint8Array, node: number | null): void {
    if (content.equals(found)) return;
    const at = content.findIndex((byte, place) => byte !== found[place]);
    const sizes = `${found.length} bytes of ${content.length}`;
    throw new Violation(
      'files-are-whole',
      `${kind} ${name} has ${sizes}${node === null ? '' : ` at node ${node + 1}`}, and differs from byte ${at} on`,
    );
  }

  private async remove(thing: Thing): Promise<void> {
    if (thing.kind === 'file') await deleteUpload(this.request, thing.upload ?? { path: pathOf(thing), segments: [] });
    else await this.admin('DELETE', `/v1/volumes/${thing.name}?ifExists=true`);
    this.things = this.things.filter((each) => each !== thing);
    this.counts.removals++;
  }

  private add(kind: Thing['kind'], name: string, content: Buffer, upload?: Upload): void {
    this.things = [...this.things, { kind, name, content, older: [], ...(upload && { upload }) }];
    this.counts[`${kind}s`]++;
  }

  private newName(): string {
    return `${this.options.name}-${++this.names}`;
  }

  private readonly anyNode = (): number => this.options.prng.below(this.options.cluster.names.length);

  private readonly request: Request = (...request) => this.ask(...request);

  /** Sends a request to an object gateway. */
  private ask(
    method: string,
    path: string,
    more: Sent,
    expected: readonly number[],
    node = this.anyNode,
  ): Promise<ObjectResponse> {
    return eventually(`${method} ${path} gets a response`, async () => {
      const response = await requestObject(this.options.service, node(), path, {
        ...more,
        method,
        timeoutMs: TIMEOUT_MS,
      });
      if (typeof response === 'string' || response.status >= 500) return null;
      if (expected.includes(response.status)) return response;
      throw new Violation('files-are-whole', `${method} ${path} got status ${response.status}: ${response.body}`);
    });
  }

  /** Sends a request to the admin API. */
  private async admin(method: 'POST' | 'DELETE', path: string, body?: object): Promise<void> {
    const { cluster } = this.options;
    await this.untilResponse(`${method} ${path}`, () =>
      cluster.admin(cluster.names[this.anyNode()]!).call(method, path, body, { timeoutMs: TIMEOUT_MS }),
    );
  }

  private attached<Result>(
    { name }: Thing,
    node: () => number,
    work: (client: NbdClient) => Promise<Result>,
  ): Promise<Result> {
    const { cluster } = this.options;
    return this.untilResponse(`I/O of ${name}`, async () => {
      const client = await connectAsNewClient(cluster.uri(name, cluster.names[node()]!));
      try {
        return await work(client);
      } finally {
        await client.close();
      }
    });
  }

  private async untilResponse<Result>(what: string, ask: () => Promise<Result>): Promise<Result> {
    const { result } = await eventually(`${what} gets a response`, async () => {
      try {
        return { result: await ask() };
      } catch (error) {
        const { code, message } = ArchipelagoError.from(error, what);
        if (code === 'not-found') throw new Violation('files-are-whole', `${what}: ${message}`);
        // A node that was killed during a sync makes the next opening of the object index fail once.
        if (!PASSING.includes(code) && !message.includes('durability is unknown')) throw error;
        return null;
      }
    });
    return result;
  }
}

/**
 * `conflict`: the object's map was built too long ago. `in-use`: a node has not yet detected that a client has
 * disconnected.
 */
const PASSING: readonly ArchipelagoError['code'][] = ['unavailable', 'timeout', 'stale-epoch', 'conflict', 'in-use'];

function pathOf({ kind, name, upload }: Thing): string {
  return upload?.path ?? `${kind === 'snapshot' ? SNAPSHOTS : CONTAINER}/${name}`;
}
