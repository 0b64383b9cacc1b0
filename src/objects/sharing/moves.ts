/** The parts of index calls with which a move carries shares and links, and a copy keeps its content hidden. */
import type { ObjectKey } from '../core/keys.ts';
import type { PolicyChange } from './exposure.ts';
import { admitsUsers, EVERY_USER } from './grants.ts';
import type { SharedPath } from './paths.ts';

export type MoveRefusal =
  /** The new name would open an object to readers from whom a share hides it. */
  | 'move-exposes'
  /** A carried share or link would open objects that the destination already has. */
  | 'move-occupied'
  /** The destination has another share or link, or cannot have one. */
  | 'move-conflict'
  /** A policy forbids the share or link at the destination. */
  | 'move-denied'
  /** The source is the destination of another move, which has not finished. */
  | 'move-unfinished'
  /** A shared folder of the source still has objects. */
  | 'move-incomplete';

/** What the mover may create at the destination. */
export interface SharingRights {
  readonly named: boolean;
  readonly everyUser: boolean;
  readonly links: boolean;
}

export function isWithinRights({ grants, link }: SharedPath, rights: SharingRights): boolean {
  const named = grants.filter(admitsUsers);
  const mayGrant = named.some(({ audience }) => audience === EVERY_USER) ? rights.everyUser : rights.named;
  return (named.length === 0 || mayGrant) && (link === '' || rights.links);
}

/** Makes the move of one object keep its access. */
export interface AccessKeeping extends PolicyChange {
  /** Null for a mover who manages no shares. Such a move carries nothing. */
  readonly rights: SharingRights | null;
  readonly allowsExposure: boolean;
}

/** The source of a copy or a move. The step that stores the result keeps hidden content from new readers. */
export interface CopyOrigin extends ObjectKey {
  /** The default is the current object. */
  readonly version?: number;
  /** In a bucket with shares: the file's first upload id. If that file has left the name, so may have its share. */
  readonly file?: string;
  /** The client manages the shares of the destination. Otherwise the step refuses instead of hiding the result. */
  readonly mayHide: boolean;
}

/** The name has no final slash, and is empty for a whole container. */
export interface Folder {
  readonly container: string;
  readonly name: string;
}

export interface FolderMove {
  readonly account: string;
  readonly from: Folder;
  readonly to: Folder;
  /** `begin` precedes the moves of the objects, and `finish` follows them. */
  readonly phase: 'begin' | 'finish';
  readonly rights: SharingRights;
  readonly allowsExposure: boolean;
}

export interface FolderProgress {
  /** Otherwise the call must be repeated. */
  readonly isDone: boolean;
  /** The number of shared paths that this call has dealt with. */
  readonly paths: number;
}

export interface FolderRefusal {
  readonly refused: MoveRefusal | 'sharing-limit';
  /** The path of the source that is the cause. */
  readonly path: string;
}
