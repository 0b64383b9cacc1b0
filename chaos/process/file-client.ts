/**
 * A client of the Object Storage API. It has its own object names and one request in flight, so its responses determine
 * the allowed states of each object. It sends requests to any node, and tolerates missing responses.
 */
import { createHash } from 'node:crypto';
import type { Prng } from '../../src/base/index.ts';
import { Violation } from '../checkers/checker.ts';
import { type FileRequest, type ObjectResponse, requestObject } from './file-service.ts';
import { Register } from './register.ts';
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
  readonly signal: AbortSignal;
}

/** An entry of a container listing. */
interface Row {
  readonly name: string;
  readonly hash: string;
  readonly bytes: number;
}

export class FileClient {
  readonly counts = { uploads: 0, copies: 0, deletions: 0, reads: 0, lists: 0, unknown: 0 };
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

  private async upload(name: string): Promise<void> {
    const { prng } = this.options;
    const bytes = 1 + prng.below(prng.chance(LARGE_SHARE) ? LARGE_BYTES : SMALL_BYTES);
    const body = Buffer.alloc(bytes + 30, `${this.options.name} ${++this.uploads} of ${bytes} bytes `);
    const etag = md5(body);
    this.written.add(`${etag} ${name}`);
    const outcome = await this.change('PUT', name, etag, { body });
    if (outcome !== null) expectStatus('PUT', name, outcome, [201]);
    if (outcome !== null) this.counts.uploads++;
  }

  private async copy(from: string, to: string): Promise<void> {
    const source = this.of(from);
    const etag = source.value;
    if (etag === null || !source.isSettled || this.written.has(`${etag} ${to}`)) return;
    this.written.add(`${etag} ${to}`);
    // Otherwise a copy that is applied late would read a newer version of the source.
    const headers = { destination: `${CONTAINER}/${to}`, 'if-match': `"${etag}"` };
    const outcome = await this.change('COPY', from, etag, { headers, target: to });
    if (outcome === null) return;
    expectStatus('COPY', from, outcome, [201]);
    this.counts.copies++;
  }

  private async remove(name: string): Promise<void> {
    const object = this.of(name);
    const outcome = await this.change('DELETE', name, null, {});
    if (outcome === null) return;
    expectStatus('DELETE', name, outcome, [204, 404]);
    if (outcome.status === 404 && !object.observe(null)) throw lost(name, object, 'missing at its removal');
    this.counts.deletions++;
  }

  /** Null if the outcome is unknown. */
  private async change(
    method: string,
    name: string,
    value: string | null,
    { target = name, ...request }: { body?: Buffer; headers?: Record<string, string>; target?: string },
  ): Promise<ObjectResponse | null> {
    const object = this.of(target);
    const response = await this.ask(this.anyNode(), method, `${CONTAINER}/${name}`, request);
    if (response === 'refused') return null;
    if (response === 'unknown' || response.status >= 500) {
      object.unknown(value);
      this.counts.unknown++;
      return null;
    }
    if (response.status < 300) object.acknowledged(value);
    return response;
  }

  private async read(name: string, node = this.anyNode()): Promise<boolean> {
    const response = await this.ask(node, 'GET', `${CONTAINER}/${name}`, {});
    if (typeof response === 'string' || response.status >= 500) return false;
    expectStatus('GET', name, response, [200, 404]);
    const etag = response.status === 404 ? null : (response.headers.get('etag') ?? '');
    if (etag !== null && md5(response.body) !== etag)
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
    const rows = await this.listed(node, `${this.options.name}/`);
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

  /** Null if there is no response. */
  async listed(node: number, prefix: string): Promise<Row[] | null> {
    const response = await this.ask(node, 'GET', `${CONTAINER}?format=json&prefix=${encodeURIComponent(prefix)}`, {});
    if (typeof response === 'string' || response.status >= 500) return null;
    expectStatus('GET', CONTAINER, response, [200]);
    return JSON.parse(response.body.toString()) as Row[];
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

  async ask(
    node: number,
    method: string,
    path: string,
    more: Pick<FileRequest, 'body' | 'headers'>,
  ): Promise<ObjectResponse | 'refused' | 'unknown'> {
    const { prng } = this.options;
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

function md5(bytes: Uint8Array): string {
  return createHash('md5').update(bytes).digest('hex');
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
