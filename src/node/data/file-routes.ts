/**
 * Has the owner of the table of files answer what is asked of it: this process, or that of another node, over the link
 * between them. Each request is passed on once. Whoever asks knows whether it may be repeated.
 */
import { createServer } from 'node:net';
import { join } from 'node:path';
import { ArchipelagoError, type Clock, EMPTY } from '../../base/index.ts';
import type { Handler, Link, Responder } from '../../net/index.ts';
import { RECEIPTS_LEVEL, type TableOwner } from '../../objects/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { RegistryPort } from '../../volume/index.ts';
import { Channel } from '../channel.ts';
import type { NodeConfig } from '../config.ts';
import { LinePort } from '../line-port.ts';
import { FILES_SOCKET, type FileQuestions } from '../objects/questions.ts';
import { listenForOwner } from '../own-socket.ts';
import type { FileRequest } from '../protocol.ts';

/**
 * The frame type of requests on bulk links; `src/volume/forwarding/wire.ts` has the others. The payload is a
 * `FileRequest` as JSON, that of the answer its value.
 */
const FILES = 32;
/** Statuses of answers. */
const WHOLE = 0;
/**
 * There is more than the request had room for. Only lists and the like grow so long, and they may be asked for again.
 */
const TOO_LONG = 1;
/** Room for an answer is set apart while it is waited for, beside that for guests' I/O. */
const USUAL_ANSWER_BYTES = 256 << 10;
const LONGEST_ANSWER_BYTES = 16 << 20;
/** An owner that cannot answer has lost its lease well before. */
const TIMEOUT_MS = 10_000;

/** Changes nothing. Like every request, it makes a node acquire an index that has no owner. */
const PROBE: FileRequest = { name: 'keepGenerations', request: { generations: [], released: [] } };

export interface FileRoutesOptions {
  readonly config: Pick<NodeConfig, 'name' | 'dataDirectory'>;
  /** Of this process. */
  readonly owner: Pick<TableOwner, 'answer' | 'update' | 'declines' | 'own'>;
  readonly registry: RegistryPort;
  readonly linkTo: (node: string) => Link | null;
  /** The links to all other nodes. */
  readonly links: () => readonly Link[];
  /** The cluster's feature level, as far as this node has applied the registry's log. */
  readonly level: () => number;
  readonly clock: Clock;
}

export class FileRoutes {
  private readonly options: FileRoutesOptions;
  private record: VolumeRecord | null = null;
  private placing: Promise<Link | null> | null = null;

  constructor(options: FileRoutesOptions) {
    this.options = options;
  }

  /** What the registry says of the table; null before there is one. */
  update(record: VolumeRecord | null): void {
    this.record = record;
    this.options.owner.update(record);
  }

  /** Listens to the process that has the clients, and to the control process. */
  async begin(): Promise<void> {
    const { dataDirectory } = this.options.config;
    const server = createServer((socket) => {
      new Channel<FileQuestions, object>(new LinePort(socket), { files: (request) => this.answer(request) });
    });
    await listenForOwner(server, join(dataDirectory, FILES_SOCKET));
  }

  /** Fails with `unavailable` or `stale-epoch` where nothing was done, and with `timeout` where nobody knows. */
  async answer(request: FileRequest): Promise<unknown> {
    if (request.name === 'stamp' && this.options.level() < RECEIPTS_LEVEL) return null;
    if (this.record === null) await this.createTable();
    const link = this.options.owner.declines ? await this.place() : this.linkToOwner();
    return link === null ? this.answerHere(request) : this.forward(link, request);
  }

  /** Gives the index an owner if it has none. Fails with `stale-epoch` if it has another one already. */
  async ensureOwner(): Promise<void> {
    await (this.options.owner.declines ? this.place() : this.answerHere(PROBE));
  }

  /** Null if this node is the owner, or there is none. */
  private linkToOwner(): Link | null {
    const { config, linkTo } = this.options;
    const node = this.record?.owner?.node ?? config.name;
    if (node === config.name) return null;
    const link = linkTo(node);
    if (link === null)
      throw new ArchipelagoError('unavailable', `node ${node} has the files, and is not known here yet`, {
        hint: 'try again',
      });
    return link;
  }

  private place(): Promise<Link | null> {
    this.placing ??= this.findOwner().finally(() => {
      this.placing = null;
    });
    return this.placing;
  }

  /**
   * Has another node acquire the index, and returns the link to it. If all are drained or unreachable, this node
   * acquires it: objects stay available.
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

  private answerHere({ name, request }: FileRequest): Promise<unknown> {
    return this.options.owner.answer(name, request as never);
  }

  private async forward(link: Link, request: FileRequest): Promise<unknown> {
    const payload = Buffer.from(JSON.stringify(request));
    for (const replyBytes of [USUAL_ANSWER_BYTES, LONGEST_ANSWER_BYTES]) {
      const answer = await link.call(FILES, EMPTY, payload, { timeoutMs: TIMEOUT_MS, replyBytes });
      if (answer.status === WHOLE) return parsed(answer.payload);
    }
    throw tooLong();
  }

  /** Takes what other nodes ask about files; the rest is for `others`. */
  beside(others: Handler): Handler {
    return {
      message: (link, type, metadata, payload) => others.message(link, type, metadata, payload),
      request: (link, type, metadata, payload, responder) => {
        if (type === FILES) this.serve(parsed(payload) as FileRequest, responder);
        else others.request(link, type, metadata, payload, responder);
      },
    };
  }

  private serve(request: FileRequest, responder: Responder): void {
    this.answerHere(request).then(
      (value) => {
        const answer = Buffer.from(JSON.stringify(value));
        // An error, because version 0.3.0 fails an assertion on a second `TOO_LONG`.
        if (answer.byteLength > LONGEST_ANSWER_BYTES) responder.fail(tooLong());
        else if (answer.byteLength > responder.replyBytes) responder.reply(TOO_LONG, EMPTY);
        else responder.reply(WHOLE, EMPTY, answer);
      },
      (error: unknown) => responder.fail(ArchipelagoError.from(error, request.name)),
    );
  }
}

function tooLong(): ArchipelagoError {
  return new ArchipelagoError('conflict', 'the response of the object index exceeds 16 MiB', {
    hint: 'list fewer names at a time',
  });
}

function parsed(bytes: Uint8Array): unknown {
  return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString());
}
