/** What a step has asked for: the access that it grants, and the access that it ends. */
import { bucketOf, contains, parentOf } from '../paths.ts';
import { ANONYMOUS, GROUP, STRANGER, USERS } from '../steps.ts';
import { isUrlKey, type View } from '../view.ts';
import type { Transition } from './transition.ts';

export interface Access {
  readonly readers: readonly string[];
  covers(path: string): boolean;
}

export interface Grant extends Access {
  readonly mayWrite: boolean;
  /** It is a setting of the bucket or the account, which applies to deleted files too. */
  readonly isSetting?: true;
}

const EVERYONE = [...USERS, ANONYMOUS];
const partyOf = (who: string) => (who === '*' || who === '.r:*' ? EVERYONE : [who, `${who}:admin`]);
const within = (outer: string) => (path: string) => contains(outer, path);

const linksWithin = ({ links }: View, outer: string) =>
  [...links.values()].flatMap(({ name, path }) => (contains(outer, path) ? name : []));

export async function grantsOf({ step, isRefused, before, after }: Transition): Promise<Grant[]> {
  if (isRefused) return [];
  /** A share or a link does not reach the paths inside that have a share of their own. */
  const decidedAt = (outer: string) => (path: string) => {
    const share = before.nearestShare(path);
    return contains(outer, path) && (share === undefined || contains(share, outer));
  };
  switch (step.kind) {
    case 'share':
      return [{ readers: before.usersOf(step.who), covers: decidedAt(step.path), mayWrite: step.right === 'write' }];
    case 'link': {
      const created = [...after.links].flatMap(([token, { name }]) => (before.links.has(token) ? [] : name));
      return [{ readers: created, covers: decidedAt(step.path), mayWrite: false }];
    }
    case 'unhide': {
      const readers = [...(await before.audienceOf(parentOf(step.path))), ...linksWithin(before, step.path)];
      return [{ readers, covers: decidedAt(step.path), mayWrite: true }];
    }
    case 'join-group': {
      // A new group has no shares yet.
      const covers = (path: string) =>
        before.group.length > 0 &&
        (!before.files.has(path) || before.entriesAt(before.nearestShare(path)).includes(GROUP));
      return [{ readers: before.usersOf(step.who), covers, mayWrite: true, isSetting: true }];
    }
    case 'acl':
      return [{ readers: partyOf(step.who), covers: within(step.path), mayWrite: false, isSetting: true }];
    case 'public-acl':
      return [{ readers: EVERYONE, covers: within(step.path), mayWrite: false }];
    case 'policy':
    case 'remove-policy': {
      const replaced = before.policies.get(bucketOf(step.path));
      const allowed = step.kind === 'policy' && step.effect === 'Allow' ? [step] : [];
      return [...allowed, ...(replaced?.effect === 'Deny' ? [replaced] : [])].map(({ who, path }) => ({
        ...{ readers: partyOf(who), covers: within(path) },
        ...{ mayWrite: true, isSetting: true },
      }));
    }
    case 'url-key':
      return [{ readers: [`key${step.id}`], covers: within(step.path), mayWrite: false, isSetting: true }];
    case 'create-user': {
      const covers = (path: string) => before.files.get(path)?.readers.includes(STRANGER) ?? true;
      return [{ readers: [step.who], covers, mayWrite: true }];
    }
    default:
      return [];
  }
}

/** Returns the access that must have ended, because the client has reported success. */
export async function revocationOf({ step, isRefused, before }: Transition): Promise<Access | null> {
  if (isRefused) return null;
  switch (step.kind) {
    case 'revoke': {
      const links = linksWithin(before, step.path);
      // The members of a group, and all users, may have grants in their own names.
      const named = { link: links, all: [...EVERYONE, ...links], [GROUP]: [], '*': [STRANGER] }[step.who];
      return { readers: named ?? before.usersOf(step.who), covers: within(step.path) };
    }
    case 'hide': {
      const above = await before.audienceOf(parentOf(step.path));
      // Hiding a path from all users leaves the grants inside that name a user.
      const outer = before.entriesAt(before.nearestShare(parentOf(step.path)));
      const inner = [...before.shares.keys()].filter(within(step.path)).flatMap((path) => before.entriesAt(path));
      const named = outer.includes('*') ? inner.filter((entry) => !outer.includes(entry)) : [];
      const kept = [...before.entriesAt(step.path), ...named].flatMap((entry) => before.usersOf(entry));
      return { readers: above.filter((each) => !isUrlKey(each) && !kept.includes(each)), covers: within(step.path) };
    }
    case 'reset': {
      const readers = [...before.files.values()].flatMap((file) => file.readers.filter(isUrlKey));
      return { readers: [...readers, ...linksWithin(before, 'lab/')], covers: within('lab/') };
    }
    case 'remove-user':
      return { readers: [step.who], covers: () => true };
    default:
      return null;
  }
}
