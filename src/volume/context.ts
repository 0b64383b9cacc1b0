/** The dependencies that volumes need from their process. One function in `src/node` provides them. */
import type { Clock, Epoch, LivenessEpoch, Log, Turns, VolumeId } from '../base/index.ts';
import type { BlockStore, ObjectName } from '../blocker/index.ts';
import type { PageCache } from '../mapper/index.ts';
import type { Link } from '../net/index.ts';
import type { Command, CommandValues, VolumeRecord } from '../registry/index.ts';
import type { CompletedChanges, DedupWindows } from './forwarding/sequences.ts';
import type { Lease } from './lease.ts';
import type { IoBudget } from './limits/io-budget.ts';
import type { IoMeter } from './meter.ts';
import type { Preparation } from './preparation.ts';
import type { ReadAheadBudget } from './read-ahead/budget.ts';
import type { BlockBudget } from './serving/block-budget.ts';
import type { FencePacer } from './serving/fence-pacer.ts';
import type { KnownDamage } from './serving/known-damage.ts';
import type { MergeRateLimiter } from './serving/merge.ts';
import type { LogBudget } from './write-log/budget.ts';
import type { KnownClients } from './writers/client.ts';
import type { WriterGate } from './writers/gate.ts';

/** The interface through which volumes change the registry. */
export interface RegistryPort {
  /**
   * Resolves when the command was applied and this process has received the records that it changed. Retries until the
   * outcome is known, however long the quorum is unavailable, because the proposer of a handover or a snapshot must not
   * continue before then. Rejects with the registry's error.
   */
  propose<Type extends Command['type']>(command: Extract<Command, { type: Type }>): Promise<CommandValues[Type]>;
}

/** The final message of the previous owner, sent once the volume no longer changes. */
export interface FinalHandOverState {
  readonly nextPageSequence: number;
  /** Completed changes that other nodes may resend. */
  readonly completed: readonly CompletedChanges[];
  /** An administrator has placed the volume on this node. */
  readonly placed: boolean;
  /** See `WriterGate.isOpen`. */
  readonly isGateOpen: boolean;
}

/** All state that the previous owner has sent to this process. Valid for one handover only. */
export interface HandOverState extends FinalHandOverState {
  readonly epoch: Epoch;
  readonly prepared: Preparation;
}

/** The state of a volume that this process serves as its owner. */
export interface Ownership {
  readonly epoch: Epoch;
  readonly sinceMs: number;
  /** An administrator has placed the volume on this node. */
  readonly placed: boolean;
  /** Forwarded changes that completed under this ownership, or are known to have completed before it. */
  readonly completed: DedupWindows;
  /** Used only while the volume has I/O limits. */
  readonly budget: IoBudget;
  readonly gate: WriterGate;
}

export interface VolumeContext {
  readonly node: string;
  /** The liveness epoch of this process, which every acquisition includes. */
  readonly livenessEpoch: () => LivenessEpoch;
  /** The cluster's feature level, which may lag. Without it, no feature above the floor is used. */
  readonly level?: () => number;
  readonly registry: RegistryPort;
  readonly blockStore: BlockStore;
  /** Staggers takeovers, because all volumes of a failed node need one at the same time. */
  readonly takeovers: Turns;
  readonly pageCache: PageCache;
  readonly blockBudget?: BlockBudget;
  /** Without it, no volume reads ahead. */
  readonly readAheadBudget?: ReadAheadBudget;
  /** Without it, no write is logged. */
  readonly logBudget?: LogBudget;
  readonly fencePacer?: FencePacer;
  /** The lease of the current liveness epoch. A volume acquired now is served only while this lease is valid. */
  readonly lease: () => Lease;
  readonly bootId: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the bulk link to another node's data process, or null for an unknown node. */
  readonly linkTo: (node: string) => Link | null;
  /** Returns false if the registry has ended a node's lease. */
  readonly hasLease?: (node: string) => boolean;
  /** Absent where no client is identified. */
  readonly clients?: KnownClients;
  /** The rate limiter for merging partial blocks; null disables merging. */
  readonly mergeRateLimiter: MergeRateLimiter | null;
  /** Whether the damage record has the block object as damaged, or as healed with samples of its damage. */
  readonly isOnDamageRecord?: (block: ObjectName) => boolean;
  /** The block objects that are on that record and not healed. Their reads fail. */
  readonly damage?: KnownDamage;
  /** Must be called after whatever can leave garbage without a registry change, so that GC scans again (ADR 47). */
  readonly onGarbageEvent?: () => void;
  /** How long I/O is held while no node can serve it, before it fails. */
  readonly ioTimeoutMs: number;
  /** Without a meter, no I/O statistics are collected. */
  readonly meter?: IoMeter;
  /** While the node is drained, its clients do not make it an owner unless no other node can be. */
  readonly drain?: {
    isActive(): boolean;
    /** Asks another node to acquire the volume, for a limited time. */
    placeElsewhere(id: VolumeId): Promise<void>;
  };
  /** Set by `Volumes`, from its catalog. */
  readonly snapshotsOf?: (id: VolumeId) => readonly VolumeRecord[];
  /** Set in the context of one request, by `bindContext`. */
  readonly refuseLate?: () => void;
}
