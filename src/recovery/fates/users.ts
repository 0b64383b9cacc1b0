import { type Command, isSuspended, type Registry } from '../../registry/index.ts';
import { type States, takesNewer } from './merge.ts';

type CommandOf<Type> = Extract<Command, { type: Type }>;

/** Returns the suspensions of `other` that are later than the last suspension or resumption in `current`. */
export function missedSuspensions(current: Registry, other: Registry): CommandOf<'suspendUser'>[] {
  return other.users().flatMap(({ account, name, suspension }) => {
    const user = current.user(account, name);
    if (!user || !suspension?.isActive || suspension.changedAtMs <= (user.suspension?.changedAtMs ?? -1)) return [];
    return { type: 'suspendUser', account, name, atMs: suspension.changedAtMs };
  });
}

/** A resumption gives access, so it applies only to the very suspension that the recovered state had. */
export function suspensionChanges(states: States): CommandOf<'suspendUser' | 'resumeUser'>[] {
  const { newer, current } = states;
  const resumptions = current
    .users()
    .filter(isSuspended)
    .flatMap(({ account, name, suspension }): CommandOf<'resumeUser'>[] => {
      const suspensionIn = (registry: Registry) => registry.user(account, name)?.suspension;
      const later = suspensionIn(newer);
      if (later?.isActive !== false || !takesNewer(states, suspensionIn)) return [];
      return [{ type: 'resumeUser', account, name, atMs: later.changedAtMs, suspendedAtMs: suspension!.changedAtMs }];
    });
  return [...missedSuspensions(current, newer), ...resumptions];
}

/** Like `revokedKeys`, for links. Without an `earlier` state, a link from before `savedAtMs` counts as known. */
export function removedLinks(
  current: Registry,
  other: Registry,
  earlier: Registry | null,
  savedAtMs = -1,
): CommandOf<'unlinkUser'>[] {
  return current.users().flatMap(({ account, name, sso }) => {
    const later = other.user(account, name);
    if (sso === undefined || later?.sso?.id === sso.id) return [];
    const wasKnown = earlier?.user(account, name)?.sso?.id === sso.id || later?.requestIds?.includes(sso.id);
    return wasKnown || sso.linkedAtMs <= savedAtMs ? { type: 'unlinkUser', account, name, linkId: sso.id } : [];
  });
}

/** Removals come first, because they free users and subjects. A link that was made since the recovery wins. */
export function linkChanges({ base, newer, current }: States): CommandOf<'linkUser' | 'unlinkUser'>[] {
  const removals = removedLinks(current, newer, base);
  const removed = new Set<string | undefined>(removals.map(({ linkId }) => linkId));
  const additions = newer.users().flatMap(({ account, name, changedAtMs, sso }): CommandOf<'linkUser'>[] => {
    const user = current.user(account, name);
    // A user with another default key may be another person.
    if (sso === undefined || user?.changedAtMs !== changedAtMs) return [];
    const { profile: _, ...link } = sso;
    const isNew = base.user(account, name)?.sso?.id !== link.id && !user.requestIds?.includes(link.id);
    const isFree = [user, current.linkedUser(link)].every((holder) => !holder?.sso || removed.has(holder.sso.id));
    return isNew && isFree ? [{ type: 'linkUser', account, name, link }] : [];
  });
  return [...removals, ...additions];
}

export function profileChanges({ newer, current }: States): CommandOf<'recordProfile'>[] {
  return current.users().flatMap(({ account, name, sso }) => {
    const profile = sso && newer.linkedUser(sso)?.sso?.profile;
    if (!profile || profile.changedAtMs <= (sso.profile?.changedAtMs ?? -1)) return [];
    return { type: 'recordProfile', account, name, linkId: sso.id, profile };
  });
}
