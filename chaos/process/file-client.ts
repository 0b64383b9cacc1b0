/**
 * A client of the Swift and S3 APIs. It has its own object names and one request in flight, so its responses determine
 * the allowed states of each object. It sends requests to any node, and tolerates missing responses.
 */
import type { Prng } from '../../src/base/index.ts';
import { Violation } from '../checkers/checker.ts';
import { type ObjectResponse, requestObject, type Sent } from './file-service.ts';
import { Register } from './register.ts';
import { completion, elementsOf, MIN_PART_BYTES, md5, multiDelete, multipartEtag, type S3Keys } from './s3-requests.ts';
import { eventually } from './wait.ts';

/** Totals over all clients. */
export const CONTAINER = 'soak';
const NAMES = 40;
/**
 * The short timeout makes the client move on while a gateway still processes the request. The long one exceeds a
 * gateway's wait for an owner.
 */
const TIMEOUTS_MS = [5_000, 45_000] as const;
const SMALL_BYTES = 20_000;
/** Larger than a block, so that an object spans several. */
const LARGE_BYTES = 9 << 20;
const LARGE_SHARE = 0.02;

export interface FileClientOptions {
  readonly name: string;
  readonly prng: Prng;
  /** The URL of the account at each node. */
  readonly storageUrls: readonly string[];
  readonly token: string;
  /** With these keys, half of the requests use S3. */
  readonly s3?: S3Keys | undefined;
  readonly signal: AbortSignal;
}

/** An entry of a container listing. */
interface Row {
  readonly name: string;
  readonly hash: string;
  readonly bytes: number;
}

export class FileClient {
  readonly counts = {
    uploads: 0,
    copies: 0,
    deletions: 0,
    reads: 0,
    lists: 0,
    unknown: 0,
    s3Requests: 0,
    completions: 0,
    aborts: 0,
    multiDeletes: 0,
  };
  longestMs = 0;
  private readonly options: FileClientOptions;
  /**
   * The ETag of each object, which is unique among this client's uploads. Null means that the object does not exist.
   */
  private readonly objects = new Map<string, Register<string | null>>();
  /**
   * The pairs of ETag and name written so far. No pair is written twice, because the two writes would be
   * indistinguishable.
   */
  private readonly written = new Set<string>();
  /** The MD5 of the content for each ETag of a multipart upload. */
  private readonly multipartMd5s = new Map<string, string>();
  private uploads = 0;

  constructor(options: FileClientOptions) {
    this.options = options;
    for (let place = 0; place < NAMES; place++)
      this.objects.set(`${options.name}/${place}`, new Register<string | null>(null));
  }

  get acknowledged(): number {
    const { uploads, copies, deletions } = this.counts;
    return uploads + copies + deletions;
  }

  async run(): Promise<void> {
    const { prng, signal } = this.options;
    const deeds: (() => Promise<unknown>)[] = [
      ...[1, 2, 3, 4].map(() => () => this.upload(this.anyName())),
      () => this.copy(this.anyName(), this.anyName()),
      () => this.remove(this.anyName()),
      ...[1, 2].map(() => () => this.read(this.anyName())),
      () => this.list(this.anyNode()),
      ...(this.options.s3 ? [() => this.uploadInParts(this.anyName()), () => this.removeSeveral()] : []),
    ];
    while (!signal.aborted) await deeds[prng.below(deeds.length)]!();
  }

  private anyName(): string {
    return `${this.options.name}/${this.options.prng.below(NAMES)}`;
  }

  private anyNode(): number {
    return this.options.prng.below(this.options.storageUrls.length);
  }

  private of(name: string): Register<string | null> {
    return this.objects.get(name) as Register<string | null>;
  }

  private choosesS3(): boolean {
    return this.options.s3 !== undefined && this.options.prng.chance(0.5);
  }

  private newContent(largeShare: number): Buffer {
    const { prng } = this.options;
    const bytes = 1 + prng.below(prng.chance(largeShare) ? LARGE_BYTES : SMALL_BYTES);
    return Buffer.alloc(bytes + 30, `${this.options.name} ${++this.uploads} of ${bytes} bytes `);
  }

  private async upload(name: string): Promise<void> {
    const [body, isS3] = [this.newContent(LARGE_SHARE), this.choosesS3()];
    const etag = md5(body);
    this.written.add(`${etag} ${name}`);
    const outcome = await this.change('PUT', name, etag, { body, isS3 });
    if (outcome !== null) expectStatus('PUT', name, outcome, [isS3 ? 200 : 201]);
    if (outcome !== null) this.counts.uploads++;
  }

  /** After a request without a response, the upload stays unfinished until the account is purged. */
  private async uploadInParts(name: string): Promise<void> {
    const content = this.newContent(5 * LARGE_SHARE);
    const parts = [content.subarray(0, MIN_PART_BYTES), content.subarray(MIN_PART_BYTES)].filter((part) => part.length);
    const send = (method: string, query: string, more: Sent = {}) =>
      this.expect(this.anyNode(), method, `${CONTAINER}/${name}?${query}`, { ...more, isS3: true }, [200, 204]);
    const begun = await send('POST', 'uploads');
    if (begun === null) return;
    const upload = `uploadId=${encodeURIComponent(elementsOf(begun.body, 'UploadId')[0]!)}`;
    for (const [place, body] of parts.entries())
      if ((await send('PUT', `${upload}&partNumber=${place + 1}`, { body })) === null) return;
    if (this.options.prng.chance(0.25)) {
      if ((await send('DELETE', upload)) !== null) this.counts.aborts++;
      return;
    }
    const etag = multipartEtag(parts);
    this.multipartMd5s.set(etag, md5(content));
    this.written.add(`${etag} ${name}`);
    const request = { body: completion(parts.map(md5)), isS3: true, targets: [name] };
    const outcome = await this.change('POST', `${name}?${upload}`, etag, request);
    if (outcome === null) return;
    expectStatus('POST', name, outcome, [200]);
    this.counts.completions++;
  }

  private async copy(from: string, to: string): Promise<void> {
    const source = this.of(from);
    const etag = source.value;
    if (etag === null || !source.isSettled || this.written.has(`${etag} ${to}`)) return;
    this.written.add(`${etag} ${to}`);
    // Otherwise a copy that is applied late would read a newer version of the source.
    const isS3 = this.choosesS3();
    const headers: Record<string, string> = isS3
      ? { 'x-amz-copy-source': `${CONTAINER}/${from}`, 'x-amz-copy-source-if-match': `"${etag}"` }
      : { destination: `${CONTAINER}/${to}`, 'if-match': `"${etag}"` };
    const outcome = await this.change(isS3 ? 'PUT' : 'COPY', isS3 ? to : from, etag, { headers, isS3, targets: [to] });
    if (outcome === null) return;
    expectStatus('COPY', from, outcome, [isS3 ? 200 : 201]);
    this.counts.copies++;
  }

  private async remove(name: string): Promise<void> {
    const object = this.of(name);
    const outcome = await this.change('DELETE', name, null, { isS3: this.choosesS3() });
    if (outcome === null) return;
    expectStatus('DELETE', name, outcome, [204, 404]);
    if (outcome.status === 404 && !object.observe(null)) throw lost(name, object, 'missing at its removal');
    this.counts.deletions++;
  }

  private async removeSeveral(): Promise<void> {
    const targets = [...new Set([this.anyName(), this.anyName(), this.anyName()])];
    const request = { ...multiDelete(targets.map((name) => ({ name }))), targets };
    const outcome = await this.change('POST', '?delete', null, request);
    if (outcome === null) return;
    expectStatus('POST', '?delete', outcome, [200]);
    this.counts.multiDeletes++;
  }

  /** Null if the outcome is unknown. */
  private async change(
    method: string,
    name: string,
    value: string | null,
    { targets = [name], ...request }: Sent & { targets?: readonly string[] },
  ): Promise<ObjectResponse | null> {
    const response = await this.ask(this.anyNode(), method, `${CONTAINER}/${name}`, request);
    if (response === 'refused') return null;
    // A multi-delete reports the failures of single objects in its body.
    if (
      response === 'unknown' ||
      response.status >= 500 ||
      (response.status === 200 && response.body.includes('<Error>'))
    ) {
      for (const target of targets) this.of(target).unknown(value);
      this.counts.unknown++;
      return null;
    }
    if (response.status < 300) for (const target of targets) this.of(target).acknowledged(value);
    return response;
  }

  /** Sends a request that changes no object. Null if it has failed. */
  private async expect(node: number, method: string, path: string, more: Sent, statuses: readonly number[]) {
    const response = await this.ask(node, method, path, more);
    if (typeof response === 'string' || response.status >= 500) return null;
    expectStatus(method, path, response, statuses);
    return response;
  }

  private async read(name: string, node = this.anyNode()): Promise<boolean> {
    const response = await this.expect(node, 'GET', `${CONTAINER}/${name}`, { isS3: this.choosesS3() }, [200, 404]);
    if (response === null) return false;
    const etag = response.status === 404 ? null : (response.headers.get('etag') ?? '').replaceAll('"', '');
    if (etag !== null && md5(response.body) !== (this.multipartMd5s.get(etag) ?? etag))
      throw new Violation('files-are-whole', `the content of ${name} does not match its ETag`);
    const object = this.of(name);
    const allowed = object.describe();
    if (!object.observe(etag))
      throw new Violation(
        'files-are-whole',
        `${name} is ${etag ?? 'not there'} at node ${node + 1}, and should be ${allowed}`,
      );
    this.counts.reads++;
    return true;
  }

  private async list(node: number): Promise<boolean> {
    const rows = await (this.choosesS3() ? this.listedOverS3(node) : this.listed(node, `${this.options.name}/`));
    if (rows === null) return false;
    const found = new Map(rows.map(({ name, hash }) => [name, hash]));
    for (const [name, object] of this.objects) {
      const allowed = object.describe();
      if (!object.observe(found.get(name) ?? null))
        throw new Violation(
          'files-are-whole',
          `${name} is ${found.get(name) ?? 'missing'} in a list of node ${node + 1}, and should be ${allowed}`,
        );
    }
    this.counts.lists++;
    return true;
  }

  private async listedOverS3(node: number): Promise<Omit<Row, 'bytes'>[] | null> {
    const path = `${CONTAINER}?list-type=2&prefix=${this.options.name}%2F`;
    const response = await this.expect(node, 'GET', path, { isS3: true }, [200]);
    if (response === null) return null;
    const etags = elementsOf(response.body, 'ETag');
    return elementsOf(response.body, 'Key').map((name, place) => ({ name, hash: etags[place]! }));
  }

  /** Null if there is no response. */
  async listed(node: number, prefix: string): Promise<Row[] | null> {
    const path = `${CONTAINER}?format=json&prefix=${encodeURIComponent(prefix)}`;
    const response = await this.expect(node, 'GET', path, {}, [200]);
    return response && (JSON.parse(response.body.toString()) as Row[]);
  }

  /**
   * Verifies the whole content of every object at a running node. Connections from before its last start may still
   * break.
   */
  async audit(node: number): Promise<void> {
    for (const name of this.objects.keys())
      await eventually(`node ${node + 1} serves ${name}`, () => this.read(name, node));
    await eventually(`node ${node + 1} lists the container`, () => this.list(node));
  }

  /** Call this after every process was killed, when no request with an unknown outcome can still be applied. */
  async settle(node: number): Promise<void> {
    await this.audit(node);
    for (const object of this.objects.values()) object.settle();
  }

  async ask(node: number, method: string, path: string, more: Sent): Promise<ObjectResponse | 'refused' | 'unknown'> {
    const { prng } = this.options;
    if (more.isS3) this.counts.s3Requests++;
    const beganMs = performance.now();
    const response = await requestObject(this.options, node, path, {
      ...more,
      method,
      timeoutMs: TIMEOUTS_MS[prng.below(TIMEOUTS_MS.length)]!,
    });
    if (typeof response !== 'string') this.longestMs = Math.max(this.longestMs, performance.now() - beganMs);
    return response;
  }
}

function lost(name: string, object: Register<string | null>, found: string): Violation {
  return new Violation('files-are-whole', `${name} is ${found}, and should be ${object.describe()}`);
}

function expectStatus(
  method: string,
  name: string,
  { status, body }: ObjectResponse,
  expected: readonly number[],
): void {
  if (!expected.includes(status))
    throw new Violation('files-are-whole', `${method} ${name} got status ${status}: ${body}`);
}
