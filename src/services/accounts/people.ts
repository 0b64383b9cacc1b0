/** Labels users for this node's gateway, finds them by name or address, and records hidden shares (ADR 60). */
import {
  ArchipelagoError,
  BoundedMap,
  type FoundPerson,
  foldAddress,
  type PersonLabel,
  personNameOf,
  TokenBucket,
} from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { findGranteeProblem, type IndexCaller, readerOf } from '../../objects/control-process.ts';
import type { PeopleService } from '../../objects/index.ts';
import { isBlocked, type User } from '../../registry/index.ts';
import { mayLackUsers } from './enrollment.ts';

/** The budgets of one account at one node. */
const RATES = {
  addresses: { perSecond: 0.1, burst: 50 },
  labels: { perSecond: 5, burst: 5000 },
  hiding: { perSecond: 0.5, burst: 100 },
};
const MAX_BUDGETS = 30_000;
const ASK_FOR_NAME = 'ask the person for their sharing name';

type Call<Method extends keyof PeopleService> = Parameters<PeopleService[Method]>[0];

export class People implements PeopleService {
  private readonly cluster: ClusterAccess;
  private readonly files: IndexCaller;
  private readonly addressIssuer: string | null;
  private readonly budgets = new BoundedMap<string, TokenBucket>(MAX_BUDGETS);

  /** Only the addresses that `addressIssuer` has verified are found. With null, none is. */
  constructor(cluster: ClusterAccess, files: IndexCaller, addressIssuer: string | null) {
    this.cluster = cluster;
    this.files = files;
    this.addressIssuer = addressIssuer;
  }

  async labels({ by, names }: Call<'labels'>) {
    if (!this.admit('labels', by.account, names.length)) return 'rate-limited';
    await this.cluster.barrier();
    const issuer = this.cluster.registry.user(by.account, by.user)?.sso?.issuer;
    const isVisible = ({ account, role, addedByTenant, sso }: User) => {
      // Any tenant can guess a name that the operator has chosen, but not the random one of a first sign-in.
      if (account === by.account || (addedByTenant && role === 'owner')) return true;
      if (sso === undefined || sso.issuer !== issuer) return false;
      // A share in the other direction does not count, because any tenant can create one.
      return issuer === this.addressIssuer || this.sharesWith(account, by);
    };
    const labels: [string, PersonLabel][] = [];
    for (const name of names) {
      const user = this.userNamed(name);
      if (user !== null && (await isVisible(user))) labels.push([name, labelOf(user)]);
    }
    return Object.fromEntries(labels);
  }

  private async sharesWith(account: string, by: Call<'labels'>['by']): Promise<boolean> {
    // A request would create the index.
    if (this.cluster.registry.table() === null) return false;
    const { sharing } = await this.files('lookShared', { account, container: null, name: null, reader: readerOf(by) });
    return sharing?.namesReader === true;
  }

  async checkGrantees(query: Call<'checkGrantees'>): Promise<null> {
    const { registry } = this.cluster;
    await this.cluster.barrier();
    const problem = findGranteeProblem(query, (account) => registry.usersOf(account).map(({ name }) => name));
    if (problem !== undefined) throw new ArchipelagoError('invalid-argument', problem);
    return null;
  }

  async findAddress({ by, address }: Call<'findAddress'>): Promise<FoundPerson | 'rate-limited'> {
    const { cluster, addressIssuer } = this;
    const { registry } = cluster;
    if (addressIssuer === null)
      throw new ArchipelagoError('forbidden', 'sharing by e-mail address is turned off', { hint: ASK_FOR_NAME });
    if (!this.admit('addresses', by.account)) return 'rate-limited';
    await cluster.barrier();
    // The address may have passed to another person in the lost history.
    if (mayLackUsers(registry))
      throw new ArchipelagoError('conflict', 'no address is looked up until a recovery has finished', {
        hint: ASK_FOR_NAME,
      });
    const folded = foldAddress(address);
    const [user, other] = registry
      .users()
      .filter(({ sso }) => sso?.issuer === addressIssuer && foldAddress(sso.profile?.address ?? '') === folded)
      .filter((each) => !isBlocked(each, () => registry.usersOf(each.account)));
    if (user === undefined)
      throw new ArchipelagoError('not-found', `no user has the verified address ${address}`, {
        hint: 'check its spelling, or ask the person to sign in once',
      });
    if (other !== undefined)
      throw new ArchipelagoError('conflict', `several users have the address ${address}`, { hint: ASK_FOR_NAME });
    return { user: `${user.account}:${user.name}`, ...labelOf(user) };
  }

  async hiddenShares({ by, change }: Call<'hiddenShares'>) {
    const { cluster } = this;
    const read = async () => {
      await cluster.barrier();
      return cluster.registry.user(by.account, by.user)?.hiddenShares ?? [];
    };
    const before = await read();
    if (change === null || before.includes(change.shareId) === change.isHidden) return before;
    if (!this.admit('hiding', by.account)) return 'rate-limited';
    await cluster.propose({ type: 'hideShare', account: by.account, name: by.user, ...change });
    return read();
  }

  /** An account stands for its admin, if it has only one. */
  private userNamed(fullName: string): User | null {
    const { registry } = this.cluster;
    const [account = '', name] = fullName.split(':');
    if (name !== undefined) return registry.user(account, name);
    const admins = registry.usersOf(account).filter(({ role }) => role !== 'member');
    return admins.length === 1 ? admins[0]! : null;
  }

  private admit(kind: keyof typeof RATES, account: string, count = 1): boolean {
    const [{ perSecond, burst }, key] = [RATES[kind], `${kind} ${account}`];
    const budget =
      this.budgets.get(key) ?? this.budgets.set(key, new TokenBucket(perSecond, (burst / perSecond) * 1000));
    return budget.tryTake(count, this.cluster.clock.nowMs());
  }
}

/** An address in `displayName` is unverified, so `personNameOf` drops it. */
function labelOf({ sso }: User): PersonLabel {
  return { name: sso?.profile?.name ?? personNameOf(sso?.displayName ?? ''), address: sso?.profile?.address ?? null };
}
