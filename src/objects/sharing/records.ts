/** The stored form of shares, public links and the index of audiences. `core/keys.ts` has the key layout. */
import type { TableEntry } from '../../mapper/index.ts';
import { audienceKey, linkKey, type ObjectKey, shareKey } from '../core/keys.ts';
import { recordCodec } from '../record-codec.ts';
import { admitsUsers, type Grant } from './grants.ts';
import type { SharedPath } from './paths.ts';

/** These audiences let an owner find the containers with any shared path, and those with a public link. */
export const ANY_PATH = '.shared';
export const ANY_LINK = '.public';
/** Precedes the audience of an ended grant, so that a removal of the user finds it, and the user's listings do not. */
export const ENDED = '.ended:';
/** The container in the audience key of a group's member. */
export const IN_GROUP = '';

export type ContainerName = Omit<ObjectKey, 'name'>;

/** A number of shared paths, and the time of its last change. */
export interface Tally {
  readonly count: number;
  readonly modifiedAtMs: number;
}

/** The tally of all paths of a container. A check detects a lost path by it. */
export interface ShareTally extends Tally {
  /** Counts the changes. */
  readonly revision: number;
}

const text = (id: number) => ({ id, type: 'string' });
const number = (id: number) => ({ id, type: 'double' });

const grantList = { id: 1, type: 'Grant', rule: 'repeated' };

const paths = recordCodec<Omit<SharedPath, 'name'>>(
  'share',
  {
    grants: grantList,
    link: text(2),
    isFolder: { id: 3, type: 'bool' },
    ended: { id: 4, type: 'Ended' },
    hasLostMarker: { id: 5, type: 'bool' },
  },
  {
    messages: {
      Grant: { fields: { access: text(1), text: text(2), audience: text(3) } },
      Ended: {
        fields: {
          grants: grantList,
          link: text(2),
          grantsVersion: number(3),
          linkVersion: number(4),
          resetAtMs: number(5),
        },
      },
    },
  },
);
const tallies = recordCodec<ShareTally>('share count', {
  count: number(1),
  modifiedAtMs: number(2),
  revision: number(3),
});
const links = recordCodec<ObjectKey>('public link', { account: text(1), container: text(2), name: text(3) });

export const tallyKey = (place: ContainerName): Uint8Array => shareKey({ ...place, name: '' });

const nameIn = (key: Uint8Array) => Buffer.from(key.subarray(key.lastIndexOf(0) + 1)).toString();

export function sharedPathOf(entry: TableEntry | null): SharedPath | null {
  if (entry === null) return null;
  const { grants, link, isFolder, ended, hasLostMarker } = paths.decode(entry.value);
  const path = {
    name: nameIn(entry.key),
    grants: grants.map(copyGrant),
    link,
    isFolder,
    ...(hasLostMarker && { hasLostMarker }),
  };
  if (!ended) return path;
  const { grantsVersion, linkVersion, resetAtMs } = ended;
  const copied = { grants: ended.grants.map(copyGrant), grantsVersion, link: ended.link, linkVersion, resetAtMs };
  return { ...path, ended: copied };
}

const copyGrant = ({ access, text, audience }: Grant): Grant => ({ access, text, audience });

export function tallyOf(entry: TableEntry | null): ShareTally | null {
  if (entry === null) return null;
  const { count, modifiedAtMs, revision } = tallies.decode(entry.value);
  return { count, modifiedAtMs, revision };
}

/** Decodes either kind of `p` entry. */
export const shareRecordOf = (entry: TableEntry): SharedPath | ShareTally | null =>
  nameIn(entry.key) === '' ? tallyOf(entry) : sharedPathOf(entry);

export function linkOf(entry: TableEntry | null): ObjectKey | null {
  if (entry === null) return null;
  const { account, container, name } = links.decode(entry.value);
  return { account, container, name };
}

export function sharedPathEntry(place: ContainerName, path: SharedPath): TableEntry {
  return { key: shareKey({ ...place, name: path.name }), value: paths.encode(path), blocks: [] };
}

export function tallyEntry(place: ContainerName, tally: ShareTally): TableEntry {
  return { key: tallyKey(place), value: tallies.encode(tally), blocks: [] };
}

export function audienceEntry(audience: string, place: ContainerName, tally: Tally): TableEntry {
  return { key: audienceKey(audience, place), value: tallies.encode({ ...tally, revision: 0 }), blocks: [] };
}

export function linkEntry(token: string, key: ObjectKey): TableEntry {
  return { key: linkKey(token), value: links.encode(key), blocks: [] };
}

/** Returns the audiences whose entries count this path. */
export function countedAudiences(path: SharedPath | null): Set<string> {
  if (path === null) return new Set();
  const named = path.grants.filter(admitsUsers).map(({ audience }) => audience);
  const ended = (path.ended?.grants ?? []).filter(admitsUsers).map(({ audience }) => ENDED + audience);
  return new Set([ANY_PATH, ...(path.link === '' ? [] : [ANY_LINK]), ...named, ...ended]);
}
