/**
 * Routes requests to the owner of the object index: this process, or the data process of another node. A request is
 * forwarded at most once. Retries are left to the caller.
 */
import { createServer } from 'node:net';
import { join } from 'node:path';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { Handler, Link } from '../../net/index.ts';
import { type IndexOwner, RECEIPTS_LEVEL } from '../../objects/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { Channel, LinePort, LinkCalls, type LinkCodec, type None } from '../../rpc/index.ts';
import type { RegistryPort } from '../../volume/index.ts';
import type { NodeConfig } from '../config.ts';
import { FILES_SOCKET } from '../objects/methods.ts';
import { listenForOwner } from '../own-socket.ts';
import { type IndexCall, type IndexMethods, OBJECT_INDEX } from '../protocol.ts';

export const INDEX_CODEC: LinkCodec = {
  // `src/volume/forwarding/wire.ts` has the other frame types of bulk links.
  frameType: 32,
  // The reservation competes with the I/O of VMs. Only listings exceed the first size, and they are safe to repeat.
  replyBytes: [256 << 10, 16 << 20],
  tooLong: () =>
    new ArchipelagoError('conflict', 'the response of the object index exceeds 16 MiB', {
      hint: 'list fewer names at a time',
    }),
  encode: (_method, request) => request,
  decode: (request) => ({ method: 'files', parameters: request }),
};
/** An unresponsive owner loses its lease well within this time. */
const TIMEOUT_MS = 10_000;

/** Changes nothing. Like every request, it makes a node acquire an index that has no owner. */
const PROBE: IndexCall = { name: 'keepGenerations', request: { generations: [], released: [] } };

export interface IndexRoutesOptions {
  readonly config: Pick<NodeConfig, 'name' | 'dataDirectory'>;
  /** The index owner in this process. */
  readonly owner: Pick<IndexOwner, 'handle' | 'update' | 'declines' | 'own'>;
  readonly registry: RegistryPort;
  readonly linkTo: (node: string) => Link | null;
  /** The links to all other nodes. */
  readonly links: () => readonly Link[];
  /** The cluster's feature level, as far as this node has applied the registry's log. */
  readonly level: () => number;
  readonly clock: Clock;
}

export class IndexRoutes {
  private readonly options: IndexRoutesOptions;
  private readonly calls: LinkCalls<IndexMethods>;
  private record: VolumeRecord | null = null;
  private placing: Promise<Link | null> | null = null;

  constructor(options: IndexRoutesOptions) {
    this.options = options;
    const files = (request: IndexCall) => this.serveLocally(request);
    this.calls = new LinkCalls(INDEX_CODEC, OBJECT_INDEX.methods, { files }, options.clock);
  }

  /** Applies the registry's record of the index, which is null until the index exists. */
  update(record: VolumeRecord | null): void {
    this.record = record;
    this.options.owner.update(record);
  }

  /** Listens for the object gateway and the control process. */
  async begin(): Promise<void> {
    const { config, clock } = this.options;
    const handlers = { files: (request: IndexCall) => this.route(request) };
    const client = { name: 'the client', methods: {} };
    const server = createServer(
      (socket) => new Channel<IndexMethods, None>(new LinePort(socket), handlers, client, clock),
    );
    await listenForOwner(server, join(config.dataDirectory, FILES_SOCKET));
  }

  /** Fails with `unavailable` or `stale-epoch` if nothing was done, and with `timeout` if the outcome is unknown. */
  async route(request: IndexCall): Promise<unknown> {
    if (request.name === 'stamp' && this.options.level() < RECEIPTS_LEVEL) return null;
    if (this.record === null) await this.createTable();
    const link = this.options.owner.declines ? await this.place() : this.linkToOwner();
    return link === null ? this.serveLocally(request) : this.forward(link, request);
  }

  /** Gives the index an owner if it has none. Fails with `stale-epoch` if it has another one already. */
  async ensureOwner(): Promise<void> {
    await (this.options.owner.declines ? this.place() : this.serveLocally(PROBE));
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
    await this.options.owner.own();
    return null;
  }

  private createTable(): Promise<unknown> {
    const { registry, clock } = this.options;
    return registry.propose<'createTable'>({ type: 'createTable', createdAt: new Date(clock.wallMs()).toISOString() });
  }

  private serveLocally({ name, request }: IndexCall): Promise<unknown> {
    return this.options.owner.handle(name, request as never);
  }

  private forward(link: Link, request: IndexCall): Promise<unknown> {
    return this.calls.over(link)('files', request, TIMEOUT_MS);
  }

  /** Returns a handler that serves index requests from other nodes, and passes all other frames to `others`. */
  withFallback(others: Handler): Handler {
    return {
      message: (link, type, metadata, payload) => others.message(link, type, metadata, payload),
      request: (link, type, metadata, payload, responder) => {
        if (type === INDEX_CODEC.frameType) this.calls.serve(payload, responder);
        else others.request(link, type, metadata, payload, responder);
      },
    };
  }
}
