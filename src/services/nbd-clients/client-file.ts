/**
 * Keeps the table of this node's clients for its next data process. A copy on the host outlasts the node's directory,
 * so a node that replaces this one behind the same socket recognizes the guests that still run.
 *
 * Version 1 of the file had only pids. Each version treats the other's file as unreadable and replaces it, so neither
 * an upgrade nor a rollback finds an outdated table.
 */
import { createHash } from 'node:crypto';
import { lstatSync, readFileSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { isSystemError, type Log, syncDirectory, type VolumeId } from '../../base/index.ts';
import { MARKS } from '../../volume/index.ts';

const FORMAT_VERSION = 2;
const FILE = 'writers.json';
/** The clients are encoded in this many groups, by their volume. */
const GROUPS = 64;

/** Stands for any volume of another cluster. Real ids start at 1. */
export const FOREIGN_VOLUME = 0 as VolumeId;

const identity = z.discriminatedUnion('kind', [
  /** `started` tells processes with the same pid apart, and is null if the node cannot see it. */
  z.object({ kind: z.literal('process'), pid: z.int().positive(), started: z.string().nullable() }),
  z.object({ kind: z.literal('device'), token: z.string() }),
  /** One connection, of an unknown process. `host` is null on a Unix socket. */
  z.object({ kind: z.literal('connection'), host: z.string().nullable(), certificate: z.string().nullable() }),
  /** Reserves a name for all lost writers whose process is unknown. No connection continues it. */
  z.object({ kind: z.literal('placeholder') }),
]);

/** An open or a lost connection. */
const link = z.object({
  address: z.string(),
  exportName: z.string(),
  /** The volume's name or `id:N`, as it is in the export name. */
  name: z.string(),
  /** True while it keeps that name from other volumes (ADR 49). */
  reservesName: z.boolean(),
  isLocal: z.boolean(),
  isOpen: z.boolean(),
});

const storedClient = z.object({
  volume: z.int().nonnegative(),
  identity,
  links: z.array(link),
  /** The number of the volume's disconnect orders that were applied to it. */
  disconnects: z.int(),
  /** An order has addressed it since its last connection began, so no command waits for it. */
  isDismissed: z.boolean(),
  /** The wall time at which it lost its last connection; null while it has one. */
  lostMs: z.number().nullable(),
  state: z.object({
    id: z.int().positive(),
    resets: z.int(),
    ticket: z.object({ epoch: z.int(), count: z.int() }).nullable(),
    mark: z.enum(MARKS),
    hasWritten: z.boolean(),
    isRefused: z.boolean(),
  }),
});

const schema = z.object({
  formatVersion: z.literal(FORMAT_VERSION),
  bootId: z.string(),
  clusterId: z.string(),
  clients: z.array(storedClient),
});

export type Identity = z.infer<typeof identity>;
export type Link = z.infer<typeof link>;
export type StoredClient = z.infer<typeof storedClient>;

export interface ClientStorage {
  /** Must precede the first write. */
  read(): readonly StoredClient[];
  /** Never rejects. Calls must not overlap. A client that has changed must be a new object. */
  write(clients: readonly StoredClient[]): Promise<void>;
}

/** Only a client on another host survives a reboot of this one. */
function isRemote({ identity }: StoredClient): boolean {
  return identity.kind === 'connection' && identity.host !== null;
}

export interface ClientFileOptions {
  /** The node's own directory. */
  readonly directory: string;
  /** Returns the path of the copy; see `hostCopyOf`. */
  readonly copyPath?: () => string;
  readonly bootId: string;
  readonly clusterId: string;
  readonly log: Log;
}

/** `commonDirectory` is that of the common socket path, or null unless that path leads to this node. */
export function hostCopyOf(socket: string, commonDirectory: string | null): string {
  if (commonDirectory !== null) return join(commonDirectory, FILE);
  const hash = createHash('sha256').update(`${process.getuid?.()}:${socket}`).digest('hex');
  return `/dev/shm/archipelago-${hash.slice(0, 32)}-${FILE}`;
}

export class ClientFile implements ClientStorage {
  private readonly options: ClientFileOptions;
  private readonly path: string;
  /** With thousands of clients, encoding all of them for each write would delay the I/O of guests. */
  private readonly groups: { readonly clients: StoredClient[]; readonly json: Buffer }[] = [];
  private copyPath: string | undefined;
  private hadRemote = false;

  constructor(options: ClientFileOptions) {
    this.options = options;
    this.path = join(options.directory, FILE);
  }

  read(): StoredClient[] {
    const { bootId, clusterId } = this.options;
    this.copyPath = this.options.copyPath?.();
    const own = this.load(this.path);
    const copy = this.copyPath === undefined ? null : this.load(this.copyPath, process.getuid?.());
    this.hadRemote = own?.clients.some(isRemote) ?? false;
    return [own, own?.clusterId === copy?.clusterId ? null : copy].flatMap((saved) => {
      if (saved === null) return [];
      const clients = saved.bootId === bootId ? saved.clients : saved.clients.filter(isRemote);
      return saved.clusterId === clusterId ? clients : clients.map((client) => ({ ...client, volume: FOREIGN_VOLUME }));
    });
  }

  /** Other users can create files beside the copy, so that must belong to `uid`. */
  private load(path: string, uid?: number): z.infer<typeof schema> | null {
    try {
      if (uid !== undefined && lstatSync(path).uid !== uid) return null;
      return schema.parse(JSON.parse(readFileSync(path, 'utf8')));
    } catch (error) {
      const cause = error instanceof z.ZodError ? 'it has another format' : String(error);
      if (!isSystemError(error, 'ENOENT'))
        this.options.log.info({ path, cause }, 'cannot read the table of NBD clients');
      return null;
    }
  }

  async write(clients: readonly StoredClient[]): Promise<void> {
    const { path, copyPath } = this;
    const { directory, log } = this.options;
    const content = this.encode(clients);
    const hasRemote = clients.some(isRemote);
    const flush = hasRemote || this.hadRemote;
    // The node's own file goes first: until then, only the copy has the clients of another cluster.
    try {
      await replaceFile(path, content, flush);
      if (flush) await syncDirectory(directory);
      this.hadRemote = hasRemote;
    } catch (error) {
      log.warn({ error: String(error) }, 'cannot save the table of NBD clients');
    }
    if (copyPath === undefined) return;
    await (clients.length === 0 ? rm(copyPath, { force: true }) : replaceFile(copyPath, content, false)).catch(
      (error: unknown) => log.debug({ path: copyPath, error: String(error) }, 'cannot copy the table of NBD clients'),
    );
  }

  private encode(clients: readonly StoredClient[]): Buffer {
    const { bootId, clusterId } = this.options;
    const groups = Array.from({ length: GROUPS }, (): StoredClient[] => []);
    for (const client of clients) groups[client.volume % GROUPS]!.push(client);
    const parts = groups.flatMap((group, place) => (group.length === 0 ? [] : this.encodeGroup(group, place)));
    if (parts[0] !== undefined) parts[0] = parts[0].subarray(1);
    const header = JSON.stringify({ formatVersion: FORMAT_VERSION, bootId, clusterId }).slice(0, -1);
    return Buffer.concat([Buffer.from(`${header},"clients":[`), ...parts, Buffer.from(']}')]);
  }

  /** Returns the elements of a JSON array, each with a leading comma. */
  private encodeGroup(clients: StoredClient[], place: number): Buffer {
    const last = this.groups[place];
    const isSame = last?.clients.length === clients.length && clients.every((each, at) => each === last.clients[at]);
    if (isSame) return last.json;
    const json = Buffer.from(`,${JSON.stringify(clients).slice(1, -1)}`);
    this.groups[place] = { clients, json };
    return json;
  }
}

async function replaceFile(path: string, content: Buffer, flush: boolean): Promise<void> {
  try {
    await rm(`${path}.new`, { force: true });
    await writeFile(`${path}.new`, content, { flag: 'wx', mode: 0o600, flush });
    await rename(`${path}.new`, path);
  } catch (error) {
    // An outdated file would make a running guest look stopped.
    await rm(path, { force: true });
    throw error;
  }
}
