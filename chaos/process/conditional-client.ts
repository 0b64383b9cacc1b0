/** A client that sends conditional requests for objects that other clients change too, and records what it saw. */
import { createHash } from 'node:crypto';
import type { Prng } from '../../src/base/index.ts';
import { Violation } from '../checkers/checker.ts';
import type { ConditionalOperation, ConditionalRequest, Outcome } from '../checkers/conditional-register.ts';
import { type FileRequest, type FileService, type ObjectResponse, requestObject } from './file-service.ts';

export const CONTAINER = 'locks';
/** An object that never changes. Its name is its content. */
export const TEMPLATE = 'template';
const METADATA = 'x-object-meta-writer';
/** Longer than a gateway retries. */
const TIMEOUT_MS = 40_000;
const OUTCOMES: Readonly<Record<number, Outcome>> = {
  200: 'done',
  201: 'done',
  202: 'done',
  204: 'done',
  404: 'missing',
  412: 'unmet',
};

/** Shared by all clients. */
export class ConditionalLog {
  readonly history: ConditionalOperation[] = [];
  /** `operations` have a known outcome; they are also counted by method and status. */
  readonly counts: Record<string, number> & { operations: number; unknown: number } = { operations: 0, unknown: 0 };
  /**
   * The last ETag that any client has seen for a key. Clients use it for `If-Match`, so they compete for the same
   * version.
   */
  readonly etags = new Map<string, string>();
}

export interface ConditionalClientOptions {
  /** The names of all clients begin with the same letter. */
  readonly name: string;
  readonly service: FileService;
  /** The index of its node. */
  readonly node: number;
  readonly log: ConditionalLog;
  readonly prng: Prng;
}

interface Exchange extends Pick<ConditionalOperation, 'outcome' | 'call' | 'return'> {
  /** False if the node refused the connection. */
  readonly wasSent: boolean;
  readonly response: ObjectResponse | null;
}

export class ConditionalClient {
  private readonly options: ConditionalClientOptions;
  private writes = 0;

  constructor(options: ConditionalClientOptions) {
    this.options = options;
  }

  /** Sends one random request. Returns false if its outcome is unknown. */
  async act(keys: readonly string[]): Promise<boolean> {
    const { prng, name, log } = this.options;
    const pick = () => keys[prng.below(keys.length)]!;
    const [key, metadata] = [pick(), `${name}-${++this.writes}`];
    const etagOf = (of: string) => log.etags.get(of) ?? md5('none');
    const condition = prng.chance(0.8) ? { match: etagOf(key) } : {};
    const draw = prng.below(11);
    if (draw < 2) return this.get(key);
    if (draw < 4) return this.change('PUT', key, { kind: 'put', etag: md5(metadata), metadata, ...condition });
    if (draw < 5) return this.change('PUT', key, { kind: 'put', etag: md5(metadata), metadata, isNew: true });
    if (draw < 7) return this.change('POST', key, { kind: 'post', metadata, ...condition });
    if (draw < 9) return this.change('DELETE', key, { kind: 'delete', ...condition });
    if (draw < 10) return this.truncate(key, etagOf(key));
    const source = pick();
    return source === key || prng.chance(0.3)
      ? this.copyIfNew(key, metadata)
      : this.copyIfMatch(source, etagOf(source), key, metadata);
  }

  async get(key: string): Promise<boolean> {
    const { response, ...exchange } = await this.send(key, { method: 'GET' });
    if (response === null) return false;
    const seen =
      response.status === 404 ? null : { etag: md5(response.body), metadata: response.headers.get(METADATA) ?? '' };
    return this.record(key, { kind: 'get', seen }, { ...exchange, outcome: 'done' });
  }

  private async change(
    method: string,
    key: string,
    request: Exclude<ConditionalRequest, { kind: 'get' | 'test' | 'truncate' }>,
  ): Promise<boolean> {
    const headers = {
      ...(request.kind !== 'delete' && { [METADATA]: request.metadata }),
      ...(request.match !== undefined && { 'if-match': request.match }),
      ...(request.kind === 'put' && request.isNew && { 'if-none-match': '*' }),
    };
    return this.record(
      key,
      request,
      await this.send(key, { method, headers, ...(request.kind === 'put' && { body: Buffer.from(request.metadata) }) }),
    );
  }

  /** Copies the first byte of the object onto the object. */
  private async truncate(key: string, match: string): Promise<boolean> {
    const headers = { destination: `${CONTAINER}/${key}`, range: 'bytes=0-0', 'if-match': match };
    // Every other content begins with the name of a client.
    const etag = md5([md5(TEMPLATE), md5(TEMPLATE[0]!)].includes(match) ? TEMPLATE[0]! : this.options.name[0]!);
    return this.record(key, { kind: 'truncate', etag, match }, await this.send(key, { method: 'COPY', headers }));
  }

  /** The source cannot fail a condition, so the outcome is about the target. */
  private async copyIfNew(key: string, metadata: string): Promise<boolean> {
    const headers = { destination: `${CONTAINER}/${key}`, [METADATA]: metadata, 'if-none-match': '*' };
    return this.record(
      key,
      { kind: 'put', etag: md5(TEMPLATE), metadata, isNew: true },
      await this.send(TEMPLATE, { method: 'COPY', headers }),
    );
  }

  /** `If-Match` applies to the source of a copy, so a refusal is about the source. */
  private async copyIfMatch(source: string, match: string, key: string, metadata: string): Promise<boolean> {
    const headers = { destination: `${CONTAINER}/${key}`, [METADATA]: metadata, 'if-match': match };
    const exchange = await this.send(source, { method: 'COPY', headers });
    if (exchange.outcome === 'done' || exchange.outcome === 'unknown')
      this.record(key, { kind: 'put', etag: match, metadata }, exchange);
    return exchange.outcome !== 'unknown' && this.record(source, { kind: 'test', match }, exchange);
  }

  private record(
    key: string,
    request: ConditionalRequest,
    { wasSent, outcome, call, return: end }: Omit<Exchange, 'response'>,
  ): boolean {
    const { history, etags } = this.options.log;
    if (!wasSent) return false;
    history.push({ key, request, outcome, call, return: end });
    const etag = request.kind === 'get' ? request.seen?.etag : 'etag' in request ? request.etag : undefined;
    if (outcome === 'done' && etag !== undefined) etags.set(key, etag);
    return outcome !== 'unknown';
  }

  private async send(key: string, request: Omit<FileRequest, 'timeoutMs'>): Promise<Exchange> {
    const { service, node, log } = this.options;
    const call = performance.now();
    const response = await requestObject(service, node, `${CONTAINER}/${key}`, { ...request, timeoutMs: TIMEOUT_MS });
    const sent = { wasSent: response !== 'refused', call, return: performance.now() };
    if (typeof response === 'string' || response.status === 503) {
      if (sent.wasSent) log.counts.unknown++;
      return { ...sent, outcome: 'unknown', response: null };
    }
    const outcome = OUTCOMES[response.status];
    if (outcome === undefined)
      throw new Violation(
        'linearizability',
        `${request.method} ${key} got status ${response.status}: ${response.body}`,
      );
    const kind = `${request.method.toLowerCase()}${response.status}`;
    log.counts[kind] = (log.counts[kind] ?? 0) + 1;
    log.counts.operations++;
    return { ...sent, outcome, response };
  }
}

function md5(content: string | Buffer): string {
  return createHash('md5').update(content).digest('hex');
}
