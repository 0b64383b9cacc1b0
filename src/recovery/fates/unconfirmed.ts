/**
 * The recovered state may be older than the revocation of a credential. A revocation waits for the leader's registry
 * backup in the store, so a credential is confirmed only if the store's backups are intact, and each newer one has it.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Recovery } from '../../api/host/recovery.ts';
import { DEFAULT_KEY, SSO_KEY } from '../../base/index.ts';
import { type Command, isSuspended, type Registry, type User } from '../../registry/index.ts';
import { hasNamedKey, revokedKeys } from './keys.ts';
import type { RecoveryPath } from './table.ts';
import { missedSuspensions, removedLinks } from './users.ts';

type CredentialReport = Pick<
  Recovery,
  'tokens' | 'revokedGrants' | 'unconfirmedUsers' | 'unconfirmedKeys' | 'unconfirmedSignOns' | 'revokedKeys'
>;

interface ReportRule<Credential> {
  list(registry: Registry): Credential[];
  isIn(registry: Registry, credential: Credential): boolean;
  /** Runs only if the state has a credential of this kind. */
  report(unconfirmed: readonly Credential[], confirmed: readonly Credential[]): CredentialReport;
}

interface RevocationRule<Credential> extends ReportRule<Credential> {
  revoke(credential: Credential): Command;
}

const revoking = <Credential>(rule: RevocationRule<Credential>) => rule;
const reporting = <Credential>(rule: ReportRule<Credential>) => rule;

const REVOKED: Record<RecoveryPath<'revoke'>, RevocationRule<unknown>> = {
  token: revoking({
    list: (registry) => registry.tokens(),
    isIn: (registry, { tokenId }) => registry.token(tokenId) !== null,
    revoke: ({ tokenId }) => ({ type: 'removeToken', tokenId }),
    report: (revoked, kept) => ({
      tokens: { kept: kept.map(({ name }) => name), revoked: revoked.map(({ name }) => name) },
    }),
  }),

  'volume.record.access': revoking({
    list: (registry) =>
      registry
        .sortedRecords()
        .flatMap(({ id, name, trashed, access = [] }) =>
          access.map((grant) => ({ id, volume: trashed?.name ?? name, grant })),
        ),
    // A changed grant may have been reduced.
    isIn: (registry, { id, grant }) =>
      registry.recordById(id)?.access?.some((each) => isDeepStrictEqual(each, grant)) === true,
    revoke: ({ id, grant }) => ({ type: 'revokeAccess', id, client: grant.client }),
    report: (revoked) =>
      revoked.length === 0
        ? {}
        : { revokedGrants: revoked.map(({ volume, grant }) => ({ volume, client: grant.client })) },
  }),
};

const REPORTED: Record<RecoveryPath<'report'>, ReportRule<unknown>> = {
  user: reporting<User>({
    list: (registry) => registry.users(),
    isIn(registry, user) {
      const other = registry.user(user.account, user.name);
      return other?.keyHash === user.keyHash && (isSuspended(user) || !isSuspended(other));
    },
    report: (users) =>
      users.length === 0 ? {} : { unconfirmedUsers: users.map(({ account, name }) => ({ account, name })) },
  }),

  'user.keys': reporting({
    list: (registry) =>
      registry.users().flatMap(({ account, name, keys = [] }) => keys.map((key) => ({ account, name, key }))),
    isIn: (registry, { account, name, key }) => hasNamedKey(registry.user(account, name), key.keyHash),
    report: (keys) =>
      keys.length === 0 ? {} : { unconfirmedKeys: keys.map(({ key, ...user }) => ({ ...user, key: key.name })) },
  }),

  'user.sso': reporting<User>({
    list: (registry) => registry.users().filter(({ sso }) => sso),
    isIn: (registry, { account, name, sso }) => registry.user(account, name)?.sso?.id === sso?.id,
    report: (users) =>
      users.length === 0 ? {} : { unconfirmedSignOns: users.map(({ account, name }) => ({ account, name })) },
  }),
};

/**
 * For a recovery. `loadNewer` returns the store's backups that are newer than `state`, or null if the store can confirm
 * nothing. It decodes them, and so runs only if there is a credential.
 */
export function reviewCredentials(
  state: Registry,
  loadNewer: () => readonly Registry[] | null,
): { revocations: Command[]; report: CredentialReport } {
  const newer = Object.values({ ...REVOKED, ...REPORTED }).some((rule) => rule.list(state).length > 0)
    ? loadNewer()
    : null;
  const revocations: Command[] = [];
  const report: CredentialReport = {};
  const review = (rule: ReportRule<unknown>) =>
    reportUnconfirmed(
      rule,
      state,
      report,
      (credential) => newer?.every((backup) => rule.isIn(backup, credential)) === true,
    );
  for (const rule of Object.values(REVOKED))
    for (const credential of review(rule)) revocations.push(rule.revoke(credential));
  for (const rule of Object.values(REPORTED)) review(rule);
  if (newer === null) return { revocations, report };
  // Intact backups leave no doubt about a key: each one either confirms it or records its revocation.
  const { unconfirmedKeys: _keys, unconfirmedSignOns: _links, ...certain } = report;
  const drops = new Map(
    newer.flatMap((backup) => revokedKeys(state, backup, state)).map((drop) => [drop.keyHash, drop]),
  );
  const keys = Array.from(drops.values(), ({ account, name, keyHash }) => {
    const key = state.user(account, name)?.keys?.find((each) => each.keyHash === keyHash);
    return { account, name, key: key?.name ?? DEFAULT_KEY };
  });
  const unlinks = new Map(
    newer.flatMap((backup) => removedLinks(state, backup, state)).map((unlink) => [unlink.linkId, unlink]),
  );
  for (const { account, name } of unlinks.values()) keys.push({ account, name, key: SSO_KEY });
  const suspensions = newer.flatMap((backup) => missedSuspensions(state, backup));
  return {
    revocations: [...revocations, ...drops.values(), ...unlinks.values(), ...suspensions],
    report: { ...certain, ...(keys.length > 0 && { revokedKeys: keys }) },
  };
}

/** For an adoption: reports the credentials that are still as in a recovered state that the store does not confirm. */
export function reportStillUnconfirmed(current: Registry, states: readonly Registry[]): CredentialReport {
  const report: CredentialReport = {};
  for (const rule of Object.values(REPORTED))
    reportUnconfirmed(rule, current, report, (credential) => !states.some((state) => rule.isIn(state, credential)));
  return report;
}

/** Adds the unconfirmed credentials of one kind to `report`, and returns them. */
function reportUnconfirmed<Credential>(
  rule: ReportRule<Credential>,
  registry: Registry,
  report: CredentialReport,
  isConfirmed: (credential: Credential) => boolean,
): Credential[] {
  const all = rule.list(registry);
  const { confirmed = [], unconfirmed = [] } = Object.groupBy(all, (each) =>
    isConfirmed(each) ? 'confirmed' : 'unconfirmed',
  );
  if (all.length > 0) Object.assign(report, rule.report(unconfirmed, confirmed));
  return unconfirmed;
}
