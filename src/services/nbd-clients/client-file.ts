/** Keeps the table of this node's clients for its next data process. */
import { readFileSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { isSystemError, type Log, syncDirectory } from '../../base/index.ts';
import { MARKS } from '../../volume/index.ts';

const FORMAT_VERSION = 1;
const FILE = 'clients.json';

const identity = z.discriminatedUnion('kind', [
  /** `started` tells processes with the same pid apart, and is null if the node cannot see it. */
  z.object({ kind: z.literal('process'), pid: z.int().positive(), started: z.string().nullable() }),
  z.object({ kind: z.literal('device'), token: z.string() }),
  /** One connection, of an unknown process. `host` is null on a Unix socket. */
  z.object({ kind: z.literal('connection'), host: z.string().nullable(), certificate: z.string().nullable() }),
]);

const storedClient = z.object({
  volume: z.int(),
  identity,
  /** Those of its connections, or of the lost ones. */
  addresses: z.array(z.string()),
  /** The number of the volume's disconnect orders that were applied to it. */
  disconnects: z.int(),
  /** An order has addressed it since its last connection began, so no command waits for it. */
  isDismissed: z.boolean().optional(),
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
export type StoredClient = z.infer<typeof storedClient>;

export interface ClientStorage {
  read(): readonly StoredClient[];
  /** Never rejects. Calls must not overlap. */
  write(clients: readonly StoredClient[]): Promise<void>;
}

/** Only a client on another host survives a reboot of this one. */
export function isRemote({ identity }: Pick<StoredClient, 'identity'>): boolean {
  return identity.kind === 'connection' && identity.host !== null;
}

export interface ClientFileOptions {
  /** The node's own directory. */
  readonly directory: string;
  readonly bootId: string;
  readonly clusterId: string;
  readonly log: Log;
}

export class ClientFile implements ClientStorage {
  private readonly options: ClientFileOptions;
  private readonly path: string;
  private hadRemote = false;

  constructor(options: ClientFileOptions) {
    this.options = options;
    this.path = join(options.directory, FILE);
  }

  read(): StoredClient[] {
    const { bootId, clusterId, log } = this.options;
    try {
      const saved = schema.parse(JSON.parse(readFileSync(this.path, 'utf8')));
      this.hadRemote = saved.clients.some(isRemote);
      if (saved.clusterId !== clusterId) return [];
      return saved.bootId === bootId ? saved.clients : saved.clients.filter(isRemote);
    } catch (error) {
      if (!isSystemError(error, 'ENOENT')) log.warn({ error: String(error) }, 'cannot read the table of NBD clients');
      return [];
    }
  }

  async write(clients: readonly StoredClient[]): Promise<void> {
    const { directory, bootId, clusterId, log } = this.options;
    const content = JSON.stringify({ formatVersion: FORMAT_VERSION, bootId, clusterId, clients });
    const hasRemote = clients.some(isRemote);
    const flush = hasRemote || this.hadRemote;
    try {
      await rm(`${this.path}.new`, { force: true });
      await writeFile(`${this.path}.new`, content, { flag: 'wx', mode: 0o600, flush });
      await rename(`${this.path}.new`, this.path);
      if (flush) await syncDirectory(directory);
      this.hadRemote = hasRemote;
    } catch (error) {
      log.warn({ error: String(error) }, 'cannot save the table of NBD clients');
    }
  }
}
