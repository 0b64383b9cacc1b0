/** What the rule of `rule.ts` needs to know about a client. The client's node keeps it, also across its restarts. */
import { SerialQueue, type VolumeId } from '../../base/index.ts';
import type { Term } from '../../mapper/index.ts';
import { type FlushPosition, type Mark, type ReadMeaning, UNKNOWN_POSITION } from './rule.ts';

/** The part that outlives the node's process. */
export interface SavedClient {
  /** Unique among all clients of the volume, at any node. */
  id: number;
  /** The volume's `resets` when the client first connected. */
  resets: number;
  ticket: Term | null;
  mark: Mark;
  hasWritten: boolean;
  /** A refusal is final. */
  isRefused: boolean;
}

export class Client {
  readonly saved: SavedClient;
  /** Null until the owner has reported it. */
  connectedAt: FlushPosition | null;
  /** When the client last read sector 0, before its ticket. */
  startReadAt = UNKNOWN_POSITION;
  /** True for a new client until it reads sector 0, as every QEMU does and a tool may not. */
  lacksStartRead = false;
  /** Null until the client's first read. */
  reads: ReadMeaning | null = null;
  /** The value of `Volume.sharings` when the client last wrote as one of many. */
  sharing = -1;
  /** Serializes the preparations of requests, across all connections. */
  readonly turns = new SerialQueue();
  isPreparing = false;

  constructor(saved: SavedClient, connectedAt: FlushPosition | null) {
    this.saved = saved;
    this.connectedAt = connectedAt;
  }
}

/** One connection of a client. */
export interface ClientConnection {
  /** May change in `begin`. */
  readonly client: Client;
  readonly isHostDevice: boolean;
  /** Called before the first request other than a flush. A connection that `readsStart` continues no lost one. */
  begin(readsStart: boolean): void;
  /** Resolves when `client.saved` would survive a restart of the node, or when saving has failed. */
  save(): Promise<void>;
  /** Called once, when the client has been refused. */
  refused(): void;
}

/** Counts of the attached clients of a volume at one node. Each is absent if it is 0. */
export interface ClientCounts {
  readonly refusedClients?: number;
  /** The clients that have written, each counted once. */
  readonly writingClients?: number;
  /** The host devices that version 0.7.0 has mapped. */
  readonly oldDevices?: number;
}

/** The clients of this node. */
export interface KnownClients {
  /** Returns true if the guard protects the client: it is attached, or will reconnect. */
  isProtected(volume: VolumeId, client: number): boolean;
  count(volume: VolumeId): ClientCounts;
}

/** `outdated` is a client whose next change will be refused. */
export type Standing = 'writer' | 'refused' | 'outdated';
