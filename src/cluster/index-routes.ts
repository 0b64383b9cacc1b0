/**
 * Routes requests to the owner of the object index: this node's index process, or the data process of another node.
 * Requests and responses pass as bytes, because parsing them would delay volume I/O. A request is forwarded at most
 * once. Retries are left to the caller.
 */
import { createServer } from 'node:net';
import { join } from 'node:path';
import { ArchipelagoError, type Clock, type VolumeId } from '../base/index.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { listenForOwner } from '../daemon/own-socket.ts';
import type { Handler, Link } from '../net/index.ts';
import type { VolumeRecord } from '../registry/index.ts';
import {
  Channel,
  fromJson,
  type Handlers,
  type Lane,
  LinePort,
  type LinkFormat,
  LinkRequests,
  toJson,
} from '../rpc/index.ts';
import type { RegistryPort } from '../volume/index.ts';
import type { IndexChild } from './index-child.ts';
import {
  INDEX_CLIENT,
  INDEX_PROBE,
  INDEX_ROUTER,
  type IndexClientMethods,
  type IndexRouterMethods,
} from './index-methods.ts';
import { FILES_SOCKET } from './objects-methods.ts';
import type { IndexCall } from './protocol.ts';

const REPLY_BYTES = [256 << 10, 16 << 20];
/** Long listings have their own lane. All lanes leave credit for VMs. */
const SMALL_CALLS: Lane = { maxRequests: 128, maxBytes: 24 << 20 };
const LARGE_CALLS: Lane = { maxRequests: 2, maxBytes: 33 << 20 };
/** The calls that downloads need. Changes wait for the journal, and fill their own lane if that has stalled. */
const LOOKUPS: Lane = { ...SMALL_CALLS };
const LOOKUP_NAMES = new Set<string | undefined>([
  'look',
  'lookShared',
  'findBucket',
  'findLink',
  'findVersion',
  'configuration',
  'pieces',
] satisfies IndexCall['name'][]);
/** An encoded call starts with its name, which ends within this many bytes. */
const NAME_BYTES = 32;
const INDEX_FRAMES: LinkFormat = {
  // `src/volume/forwarding/wire.ts` has the other frame types of bulk links.
  frameType: 32,
  // The reservation competes with the I/O of VMs. Only listings exceed the first size, and they are safe to repeat.
  reservations: () => REPLY_BYTES,
  maxReplyBytes: REPLY_BYTES[1]!,
  lane(_method, bytes, request) {
    if (bytes >= REPLY_BYTES[1]!) return LARGE_CALLS;
    const name = /^\{"name":"(\w+)"/.exec(String.fromCharCode(...request.subarray(0, NAME_BYTES)))?.[1];
    return LOOKUP_NAMES.has(name) ? LOOKUPS : SMALL_CALLS;
  },
  tooLong: () =>
    new ArchipelagoError('conflict', 'the response of the object index exceeds 16 MiB', {
      hint: 'list fewer names at a time',
    }),
};
/** An unresponsive owner loses its lease well within this time. */
const TIMEOUT_MS = 10_000;
/** Callers retry, by when the index may have another owner. A dial in flight continues meanwhile. */
const DIAL_TIMEOUT_MS = 1500;

/** Changes nothing. Like every request, it makes a node acquire an index that has no owner. */
const PROBE = toJson(INDEX_PROBE);

export interface IndexRoutesOptions {
  readonly config: Pick<NodeConfig, 'name' | 'dataDirectory'>;
  readonly index: Pick<IndexChild, 'call' | 'isDrained' | 'socket'>;
  readonly registry: RegistryPort;
  readonly linkTo: (node: string) => Link | null;
  /** The links to the other nodes that may be reachable, the most likely first. */
  readonly links: () => readonly Link[];
  readonly clock: Clock;
}

export class IndexRoutes {
  /** The registry's record of the index, which is null until the index exists. */
  record: VolumeRecord | null = null;
  private readonly options: IndexRoutesOptions;
  private readonly requests: LinkRequests;
  private readonly clients = new Set<Channel<IndexRouterMethods, IndexClientMethods>>();
  /** The socket that the clients were last directed to. */
  private announced: string | null = null;
  private placing: Promise<Link | null> | null = null;

  constructor(options: IndexRoutesOptions) {
    this.options = options;
    this.requests = new LinkRequests(INDEX_FRAMES, INDEX_ROUTER.methods, options.clock);
  }

  update(record: VolumeRecord | null): void {
    this.record = record;
    this.announceOwner();
  }

  isIndex(id: VolumeId): boolean {
    return this.record?.id === id;
  }

  /** Directs the clients to the index process while this node is the owner, and back to this process afterwards. */
  announceOwner(): void {
    const { config, index } = this.options;
    const socket = this.record?.owner?.node === config.name ? index.socket : null;
    if (socket === this.announced) return;
    this.announced = socket;
    for (const client of this.clients) client.notify('owner', { socket });
  }

  /** Listens for the object gateway and the control process. */
  async begin(): Promise<void> {
    const { config, clock } = this.options;
    const handlers: Handlers<IndexRouterMethods> = {
      files: (call) => this.route(call),
      relay: (request) => this.relay(request),
    };
    const server = createServer((socket) => {
      const client = new Channel(new LinePort(socket), handlers, INDEX_CLIENT, clock);
      this.clients.add(client);
      socket.once('close', () => this.clients.delete(client));
      client.notify('owner', { socket: this.announced });
    });
    await listenForOwner(server, join(config.dataDirectory, FILES_SOCKET));
  }

  /** Like `relay`, for a parsed request. */
  async route(call: IndexCall): Promise<unknown> {
    return fromJson(await this.relay(toJson(call)));
  }

  /** Fails with `unavailable` or `stale-epoch` if nothing was done, and with `timeout` if the outcome is unknown. */
  private async relay(request: Uint8Array): Promise<Uint8Array> {
    if (this.record === null) await this.createTable();
    const link = this.declines ? await this.place() : this.linkToOwner();
    return link === null ? this.serveLocally(request) : this.forward(link, request);
  }

  /** Gives the index an owner if it has none. Fails with `stale-epoch` if it has another one already. */
  async ensureOwner(): Promise<void> {
    await (this.declines ? this.place() : this.serveLocally(PROBE));
  }

  /** True if the index has no owner, and another node should become it. */
  private get declines(): boolean {
    return this.options.index.isDrained && this.record?.owner === null;
  }

  /** Returns null if this node is the owner, or if there is none. */
  private linkToOwner(): Link | null {
    const { config, linkTo } = this.options;
    const node = this.record?.owner?.node ?? config.name;
    if (node === config.name) return null;
    const link = linkTo(node);
    if (link === null)
      throw new ArchipelagoError(
        'unavailable',
        `node ${node} owns the object index, but this node has no link to it yet`,
        {
          hint: 'try again',
        },
      );
    return link;
  }

  private place(): Promise<Link | null> {
    this.placing ??= this.findOwner().finally(() => {
      this.placing = null;
    });
    return this.placing;
  }

  /**
   * Makes another node acquire the index, and returns the link to it. If all are drained or unreachable, this node
   * acquires it, so that objects stay available.
   */
  private async findOwner(): Promise<Link | null> {
    for (const link of this.options.links()) {
      try {
        await this.forward(link, PROBE);
        return link;
      } catch (error) {
        const { code } = ArchipelagoError.from(error, 'finding an owner for the object index');
        if (code !== 'unavailable' && code !== 'timeout') throw error;
      }
    }
    await this.options.index.call('own', {});
    return null;
  }

  private createTable(): Promise<unknown> {
    const { registry, clock } = this.options;
    return registry.propose<'createTable'>({ type: 'createTable', createdAt: new Date(clock.wallMs()).toISOString() });
  }

  private serveLocally(request: Uint8Array): Promise<Uint8Array> {
    return this.options.index.call('relay', request);
  }

  private async forward(link: Link, request: Uint8Array): Promise<Uint8Array> {
    if (!link.connected) await link.reach(DIAL_TIMEOUT_MS);
    return this.requests.send(link, 'files', request, (response) => response, TIMEOUT_MS);
  }

  /** Returns a handler that serves index requests from other nodes, and passes all other frames to `others`. */
  withFallback(others: Handler): Handler {
    return {
      message: (link, type, metadata, payload) => others.message(link, type, metadata, payload),
      payloadBuffer: (type, length) => others.payloadBuffer?.(type, length) ?? null,
      request: (link, type, metadata, payload, responder) => {
        if (type === INDEX_FRAMES.frameType) {
          this.serveLocally(payload).then(
            (response) => this.requests.respond(responder, response),
            (error: unknown) => responder.fail(ArchipelagoError.from(error, 'files')),
          );
        } else others.request(link, type, metadata, payload, responder);
      },
    };
  }
}
