/**
 * The object gateway of a simulated node: the production Swift and S3 handlers, without HTTP. All authenticated
 * requests are an operator's.
 */
import { ArchipelagoError, type Clock, silentLog } from '../../../../src/base/index.ts';
import type { BlockStore } from '../../../../src/blocker/index.ts';
import { retrying } from '../../../../src/cluster/index-client.ts';
import type { GatewayControlMethods } from '../../../../src/cluster/objects-methods.ts';
import type { IndexCall } from '../../../../src/cluster/protocol.ts';
import type { NodeConfig } from '../../../../src/daemon/config.ts';
import type { HttpResponse } from '../../../../src/gateway/object-http/exchange.ts';
import { S3 } from '../../../../src/gateway/s3/s3.ts';
import { Swift } from '../../../../src/gateway/swift/swift.ts';
import { PageCache } from '../../../../src/mapper/index.ts';
import { s3KeysOf } from '../../../../src/objects/auth/access-keys.ts';
import { Authentication } from '../../../../src/objects/auth/authentication.ts';
import { fingerprintKey, signToken } from '../../../../src/objects/auth/tokens.ts';
import { isChange } from '../../../../src/objects/calls.ts';
import { GatewayGenerations, type IndexCaller, ObjectData, objectCalls } from '../../../../src/objects/index.ts';
import type { Registry } from '../../../../src/registry/index.ts';
import type { Caller } from '../../../../src/rpc/index.ts';
import { DiskLayouts } from '../../../../src/services/disk-objects/disk-layouts.ts';
import { SnapshotObjects } from '../../../../src/services/disk-objects/snapshot-objects.ts';
import { ObjectChild } from '../../../../src/services/object-gateway/child.ts';
import { signedHeaders } from '../../../process/s3-requests.ts';
import { VERSION } from './config.ts';

export const ACCOUNT = 'admin';
/** The registry does not have this user, so no disaster or removal locks the client out, and no run pays for scrypt. */
const OPERATOR = { account: ACCOUNT, name: 'operator', role: 'operator', keyHash: 'none', changedAtMs: 0 } as const;
const SECRET = 'ab'.repeat(32);
const USERS = {
  user: async () => ({ user: OPERATOR, tokenSecret: SECRET, s3Secret: SECRET }),
  hasUsers: async () => true,
  tokenSecret: async () => SECRET,
};
const S3_KEYS = s3KeysOf(SECRET, OPERATOR);
const ORIGIN = 'http://gateway';
const TOKEN = signToken(SECRET, {
  account: ACCOUNT,
  user: OPERATOR.name,
  issuedAtMs: 0,
  expiresAtMs: Number.MAX_SAFE_INTEGER,
  keySign: fingerprintKey(SECRET, OPERATOR.keyHash),
});

export interface GatewayOptions {
  readonly config: NodeConfig;
  readonly store: BlockStore;
  readonly registry: Registry;
  readonly barrier: () => Promise<void>;
  readonly clock: Clock;
  /** Unique to this start of the gateway. */
  readonly sender: string;
  /** Passes a request to the node's data process. */
  readonly route: (request: IndexCall) => Promise<unknown>;
}

export interface SwiftResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | number>>;
  readonly body: Buffer;
}

export interface S3Call {
  readonly method: string;
  /** Begins with a slash and the bucket. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Buffer;
  readonly isAnonymous?: boolean;
}

/** A fault between the gateway and the owner of the object index. */
export interface Interruption {
  /**
   * `delay`: the request arrives after `meanwhile`. `lose-response`: it is carried out before, and the gateway gets a
   * timeout.
   */
  readonly kind: 'delay' | 'lose-response';
  /** `hasFailed`: the lost response was an error, so the request may take effect only with its retry. */
  readonly meanwhile: (hasFailed: boolean) => Promise<void>;
}

export class Gateway {
  readonly ask: IndexCaller;
  readonly data: ObjectData;
  readonly disks: DiskLayouts;
  /** Hits the next request that changes an object. */
  interruption: Interruption | null = null;
  private readonly options: GatewayOptions;
  private readonly swift: Swift;
  private readonly s3: S3;

  constructor(options: GatewayOptions) {
    const { config, store: blockStore, registry, barrier, clock } = options;
    this.options = options;
    this.ask = retrying((request) => this.send(request), clock, options.sender);
    const answers = new ObjectChild({ config, registry, barrier, clock, log: silentLog })['handlers'];
    const ask = (async (method, parameters) => answers[method](parameters as never)) as Caller<GatewayControlMethods>;
    const pageCache = new PageCache();
    const data = new ObjectData({
      blockStore,
      pageCache,
      index: objectCalls(this.ask),
      names: new GatewayGenerations(this.ask, clock, silentLog),
      clock,
      uploadBytes: 128 << 20,
    });
    const authentication = new Authentication(USERS, clock);
    const virtual = new SnapshotObjects({ blockStore, pageCache, call: ask });
    const core = { authentication, index: objectCalls(this.ask), data, virtual, clock };
    this.data = data;
    this.disks = new DiskLayouts({ blockStore, core, files: this.ask });
    this.swift = new Swift(core, VERSION);
    this.s3 = new S3(core, { domain: null });
  }

  /** `path` is below the account. A status from 500 on is thrown as the error that caused it. */
  async request(
    method: string,
    path: string,
    headers: Record<string, string> = {},
    content = new Uint8Array(0),
  ): Promise<SwiftResponse> {
    return receive(
      await this.swift.handle({
        method,
        url: `/v1/AUTH_${ACCOUNT}${path}`,
        origin: ORIGIN,
        headers: { 'x-auth-token': TOKEN, 'content-length': String(content.byteLength), ...headers },
        body: piecesOf(content),
      }),
    );
  }

  /** Throws like `request`. */
  async requestS3(call: S3Call): Promise<SwiftResponse> {
    const { method, path, body = Buffer.alloc(0) } = call;
    const url = new URL(path, ORIGIN);
    const sent = call.isAnonymous ? call.headers : signedHeaders(S3_KEYS, url, call, this.options.clock.wallMs());
    const headers = { host: url.host, 'content-length': String(body.byteLength), ...sent };
    return receive(await this.s3.handle({ method, url: path, origin: ORIGIN, headers, body: piecesOf(body) }));
  }

  private async send(request: IndexCall): Promise<unknown> {
    const { interruption } = this;
    const pass = async () => JSON.parse(JSON.stringify(await this.options.route(JSON.parse(JSON.stringify(request)))));
    if (interruption === null || !(request.name === 'once' || isChange(request.name))) return pass();
    this.interruption = null;
    if (interruption.kind === 'delay') return interruption.meanwhile(false).then(pass);
    const [lost] = await Promise.allSettled([pass()]);
    await interruption.meanwhile(lost.status === 'rejected');
    throw new ArchipelagoError('timeout', 'the response of the owner was lost');
  }
}

async function receive({ status, headers, body = '', error }: HttpResponse): Promise<SwiftResponse> {
  if (status >= 500) throw error ?? new ArchipelagoError('unavailable', `${status} ${body}`);
  const pieces: Buffer[] = [];
  for await (const piece of typeof body === 'string' ? [Buffer.from(body)] : body) pieces.push(Buffer.from(piece));
  return { status, headers, body: Buffer.concat(pieces) };
}

async function* piecesOf(content: Uint8Array): AsyncGenerator<Uint8Array> {
  if (content.byteLength > 0) yield content;
}
