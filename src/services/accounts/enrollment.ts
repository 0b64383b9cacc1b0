/** Finds the user of a person at sign-in, and creates an account at the first one (ADR 60 and 67). */
import { randomInt } from 'node:crypto';
import { ArchipelagoError, foldAddress, type PersonLabel, SerialQueue } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import {
  type IndexCaller,
  isProjectUser,
  type Person,
  type PersonQuery,
  type PersonResult,
} from '../../objects/control-process.ts';
import { isBlocked, type Registry, type User } from '../../registry/index.ts';
import { AccountRemoval } from './removal.ts';
import { newLink } from './sso-links.ts';
import { newSecret } from './users.ts';
import { whileVacant } from './vacancy.ts';

/** Crockford's base 32, which omits the letters that people confuse. */
const ALPHABET = '0123456789abcdefghjkmnpqrstvwxyz';
/** 70 random bits: no earlier tenant has had the name, and no ACL can have foreseen it. */
const NAME_LENGTH = 14;

const newAccountName = () =>
  `u-${Array.from({ length: NAME_LENGTH }, () => ALPHABET[randomInt(ALPHABET.length)]).join('')}`;

/** Whether a recovery or a site restore may still return users. */
export const mayLackUsers = ({ awaitsAdoption, siteRestore }: Registry): boolean =>
  awaitsAdoption || (siteRestore !== null && !siteRestore.isConfirmed);

/**
 * Whether a site restore may return the accounts of another cluster's projects. A standby that has the account of a
 * project serves projects of its own, or is a former primary.
 */
function awaitsProjects(registry: Registry): boolean {
  const { standby, siteRestore } = registry;
  if (standby === null) return false;
  const { promotion } = standby;
  if (promotion && siteRestore && Date.parse(siteRestore.startedAt) >= Date.parse(promotion.promotedAt)) return false;
  return !registry.users().some(isProjectUser);
}

type Quota = NonNullable<PersonQuery['quota']>;
type NewUser = NonNullable<PersonQuery['newUser']>;

export class Enrollment {
  private readonly cluster: ClusterAccess;
  private readonly files: IndexCaller;
  /** The gateways limit their sign-ins in flight, and thereby this queue. */
  private readonly creations = new SerialQueue();

  constructor(cluster: ClusterAccess, files: IndexCaller) {
    this.cluster = cluster;
    this.files = files;
  }

  async findUser({ person, quota, label, newUser }: PersonQuery): Promise<PersonResult> {
    const { registry } = this.cluster;
    await this.cluster.barrier();
    if (label?.address) await this.takeAddress(person, label.address);
    if (quota !== null && registry.linkedUser(person) === null) {
      // The person's account may still return, and an empty one would take its link.
      if (mayLackUsers(registry) || (newUser && awaitsProjects(registry))) return 'recovering';
      await this.creations.run(() => (newUser ? this.createNamed(person, quota, newUser) : this.create(person, quota)));
    }
    const user = registry.linkedUser(person);
    if (user === null) return 'not-linked';
    if (isBlocked(user, () => registry.usersOf(user.account))) return 'suspended';
    if (label !== undefined) await this.recordLabel(user, label);
    return { account: user.account, name: user.name, linkId: user.sso!.id };
  }

  /** An address belongs to the person for whom the provider has verified it last, even if that one has no user. */
  private async takeAddress({ issuer, subject }: Person, address: string): Promise<void> {
    const folded = foldAddress(address);
    for (const user of this.cluster.registry.users()) {
      const { sso } = user;
      if (sso?.issuer === issuer && sso.subject !== subject && foldAddress(sso.profile?.address ?? '') === folded)
        await this.recordLabel(user, { address: null });
    }
  }

  private async recordLabel({ account, name, sso }: User, label: Partial<PersonLabel>): Promise<void> {
    const { cluster } = this;
    const { id: linkId, profile: stored = { name: null, address: null, changedAtMs: -1 } } = sso!;
    const changedAtMs = Math.max(Math.floor(cluster.clock.wallMs()), stored.changedAtMs + 1);
    const profile = { ...stored, ...label, changedAtMs };
    if (profile.name === stored.name && profile.address === stored.address) return;
    await cluster.propose({ type: 'recordProfile', account, name, linkId, profile });
  }

  /** The quota comes first, so that no failure leaves an account without one. */
  private async create(person: Person, quota: Quota): Promise<void> {
    const { cluster, files } = this;
    if (cluster.registry.linkedUser(person) !== null) return;
    const account = newAccountName();
    await files('changeAccount', { account, headers: {}, quota });
    const link = newLink(person, cluster.clock);
    const user = await cluster.propose({ type: 'enrollUser', account, name: 'admin', link, tokenSecret: newSecret() });
    await cluster.barrier();
    if (user.account === account) return;
    await files('changeAccount', { account, headers: {}, quota: { bytes: null, objects: null } }).catch((error) => {
      // The quota of a name that no one has is harmless, and must not fail the sign-in.
      if (!(error instanceof ArchipelagoError)) throw error;
    });
  }

  /** Another tenant may have the name, or may have had it, so this takes only a vacant account and inherits nothing. */
  private async createNamed(person: Person, quota: Quota, { account, name }: NewUser): Promise<void> {
    const { cluster, files } = this;
    const { registry } = cluster;
    const removal = new AccountRemoval(cluster, files);
    if (registry.linkedUser(person) !== null) return;
    if (registry.account(account) === null && (await removal.isVacant(account))) {
      await removal.prepareVacant(account);
      await ensureQuota(whileVacant(files), account, quota);
      const link = newLink(person, cluster.clock);
      const command = { type: 'enrollUser', account, name, link, tokenSecret: newSecret() } as const;
      const user = await cluster.propose(command).catch((error) => {
        // The operator has just taken the name, or is purging it.
        if (!(error instanceof ArchipelagoError && error.code === 'exists')) throw error;
      });
      // A whole purge may have run since the first check.
      if (user?.sso?.id === link.id) await ensureQuota(files, account, quota);
    }
    // What occupies the name may be the account that another node has just created for this person.
    await cluster.barrier();
  }
}

/** The operator may have set a quota in advance. */
async function ensureQuota(files: IndexCaller, account: string, quota: Quota): Promise<void> {
  const { account: record } = await files('look', { account, container: null, name: null });
  if (record?.quota === undefined) await files('changeAccount', { account, headers: {}, quota });
}
