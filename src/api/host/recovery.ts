/** The results of `node recover` and `cluster restore`, which run without a node. */
import type { GrantView } from '../volumes/access.ts';

/** A grant that a recovery revokes. */
export type RevokedGrant = Pick<GrantView, 'volume' | 'client'>;

/** The names of the tokens in a recovered registry. */
export interface RecoveredTokens {
  readonly kept: readonly string[];
  /** No registry backup in the store has confirmed that they were still valid. */
  readonly revoked: readonly string[];
}

export interface UnconfirmedUser {
  readonly account: string;
  readonly name: string;
}

interface UserKeyName extends UnconfirmedUser {
  readonly key: string;
}

/** Each list is absent if it is empty. */
export interface KeyReview {
  /** Valid, but possibly revoked in the lost history. */
  readonly unconfirmedKeys?: readonly UserKeyName[] | undefined;
  /** Users whose single sign-on the lost history may have ended. */
  readonly unconfirmedSignOns?: readonly UnconfirmedUser[] | undefined;
  readonly revokedKeys?: readonly UserKeyName[] | undefined;
}

export interface Recovery extends KeyReview {
  readonly node: string;
  /** Index of the last entry in this node's Raft log. */
  readonly index: number;
  /** The cluster's new incarnation; null if nothing was changed. */
  readonly incarnation: number | null;
  /** Source of the recovered state: the node's own log, or the registry backup in the store if that is newer. */
  readonly source: 'node' | 'store';
  /**
   * All former members, this node first. `missing` counts the log entries that a member had and this node lacks; it is
   * null if the member left no node status record.
   */
  readonly members: readonly { readonly name: string; readonly missing: number | null }[];
  /** Registry backups in the store that could not be used, and why. Absent if there are none. */
  readonly problems?: readonly string[];
  /** Absent if the registry has no admin API tokens. */
  readonly tokens?: RecoveredTokens;
  readonly revokedGrants?: readonly RevokedGrant[];
  readonly unconfirmedUsers?: readonly UnconfirmedUser[];
  /** The raise of the feature level, from that of the recovered state. Absent if the level stays. */
  readonly upgrade?: { readonly from: number; readonly level: number };
}

/** Without `acceptsLoss` this is a dry run. */
export type Recover = (configFile: string, acceptsLoss: boolean) => Promise<Recovery>;

export interface Restoration extends KeyReview {
  readonly node: string;
  /** The cluster's new incarnation. */
  readonly incarnation: number;
  /** When the restored backup was saved. */
  readonly savedAt: string;
  readonly volumes: number;
  readonly snapshots: number;
  readonly sizeBytes: number;
  /** When the registry backup in the store was saved, if it is newer than the file. */
  readonly newerAt: string | null;
  /** Source of the restored state. */
  readonly source: 'file' | 'store';
  /** Registry backups in the store that could not be used, and why. */
  readonly problems: readonly string[];
  /** The former members, now permanently removed. */
  readonly removed: readonly string[];
  /** Absent if the registry has no admin API tokens. */
  readonly tokens?: RecoveredTokens;
  readonly revokedGrants?: readonly RevokedGrant[];
  readonly unconfirmedUsers?: readonly UnconfirmedUser[];
  readonly upgrade?: Recovery['upgrade'];
}

/** If `file` is null, restores the registry backup in the store. `user` is the value of --user. */
export type Restore = (configFile: string, file: string | null, user: string | null) => Promise<Restoration>;
