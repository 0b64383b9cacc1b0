/** The index owner's changes of shares. A revocation of many paths takes one step for each, and never grants access. */
import { ArchipelagoError, type Clock } from '../../../base/index.ts';
import type { Table, TableEntry } from '../../../mapper/index.ts';
import type { Attempt, Refused, Request } from '../../calls.ts';
import { accountEntry, containerOf } from '../../codec.ts';
import { evaluateConditions } from '../../core/conditions.ts';
import {
  accountKey,
  audienceKey,
  containerKey,
  type ObjectKey,
  objectKey,
  parseAudienceKey,
  shareKey,
  sharersOf,
} from '../../core/keys.ts';
import type { SharingChange } from '../../sharing/calls.ts';
import { isLive, isRevoked, withEnded, withoutEnded } from '../../sharing/ended.ts';
import {
  type Access,
  admitsUsers,
  audienceOf,
  formatGrants,
  groupsOf,
  isName,
  SHARING_LIMITS,
} from '../../sharing/grants.ts';
import { activeLink, setMoving } from '../../sharing/links.ts';
import { folderPrefix, pathsAbove, type SharedPath } from '../../sharing/paths.ts';
import {
  ANY_LINK,
  ANY_PATH,
  type ContainerName,
  countedAudiences,
  ENDED,
  IN_GROUP,
  sharedPathOf,
  tallyKey,
  tallyOf,
} from '../../sharing/records.ts';
import { changeAccount } from '../container-changes.ts';
import { objectKeys, readAccount, readObject } from '../replace-object.ts';
import { noteRevocation } from '../revocations.ts';
import { firstEntry } from '../scans.ts';
import type { Step, Steps } from '../step.ts';
import { withoutEndedGrants } from './ended-access.ts';
import { moveShares } from './folder-moves.ts';
import { hasContent } from './object-moves.ts';
import { ShareQueries } from './share-queries.ts';
import { changeSharing, endShare, removeAudience, removeLink, removePath, storePath } from './share-steps.ts';

/** Bounds the size of one journal record. */
const PATHS_A_STEP = 25;

/** Ends the step that would remove a container. Unlike a refusal, it leaves no receipt. */
class SharesRemain extends Error {}

export class ShareIndex {
  readonly queries: ShareQueries;
  private readonly table: Table;
  private readonly steps: Steps;
  private readonly clock: Clock;

  constructor({ table, clock }: { readonly table: Table; readonly clock: Clock }, steps: Steps) {
    this.table = table;
    this.clock = clock;
    this.steps = steps;
    this.queries = new ShareQueries(table, clock);
  }

  async change({ account, container, name, conditions, ...change }: Request<'changeSharing'>, attempt: Attempt | null) {
    const key = { account, container, name };
    if (change.link || change.grants?.length) await this.makeRoom(key);
    await this.revokeEndedBy(key, change);
    return this.steps.run(attempt, [...objectKeys(key), shareKey(key), tallyKey(key)], (step): Refused | null => {
      const state = readObject(step, key, this.clock);
      if (state.container === null) return { refused: 'no-container' };
      if (evaluateConditions(conditions, state.object) !== 'met') return { refused: 'unmet' };
      return changeSharing(step, this.clock, key, state.object, change);
    });
  }

  /** Expired links stay in listings, and ended access stays restorable, until the container needs their place. */
  private async makeRoom(place: ContainerName): Promise<void> {
    const tally = await this.table.get(tallyKey(place));
    if (tally === null || tallyOf(tally)!.count < SHARING_LIMITS.paths) return;
    const hasExpired = (link: string) =>
      link !== '' && activeLink(setMoving(link, false), this.clock.wallMs()) === null;
    const paths = (await this.queries.pathsOf(place)).filter((path) => hasExpired(path.link) || !isLive(path));
    await this.changePaths(place, paths, (path) =>
      hasExpired(path.link) || !isLive(path) ? withoutEnded({ ...path, link: '' }) : path,
    );
  }

  async move(request: Request<'moveShares'>) {
    const { table, clock, steps, queries } = this;
    const { account, from, to, phase } = request;
    const source = { account, container: from.container };
    if (phase === 'begin') await this.makeRoom({ account, container: to.container });
    // A revocation at the folder's new path would not reach what has ended at the old one.
    else await this.changePaths(source, await this.endedWithin({ ...source, name: from.name }), withoutEnded);
    return moveShares({ table, clock, steps, queries }, request);
  }

  /** Ends the shares at and below a deleted path that have no object. Only what they hide stays hidden. */
  async endShares(key: Request<'endShares'>): Promise<number> {
    const { account, container, name } = key;
    const isFolder = name === '' || name.endsWith('/');
    const due: SharedPath[] = [];
    for (const path of await this.pathsWithin(key)) {
      const place = { account, container, name: path.name };
      if (!path.grants.some(admitsUsers) || (!isFolder && path.name !== name)) continue;
      if ((await this.table.get(objectKey(place))) === null && !(await hasContent(this.table, place))) due.push(path);
    }
    await this.inBatches(key, [...due], (step, each) => {
      if (endShare(step, this.clock, each)) noteRevocation(step, this.clock, each, 'share');
    });
    return due.length;
  }

  async revokeEnded({ revocation, ...key }: Request<'revokeEnded'>): Promise<null> {
    const revoke = (path: SharedPath) => {
      const rest = withoutEndedGrants(path, (grant) => isRevoked(grant, revocation));
      return revocation.endsLinks && path.ended?.link ? withEnded(rest, { link: '' }) : rest;
    };
    const affected = (await this.endedWithin(key)).filter((path) => revoke(path) !== path);
    await this.changePaths(key, affected, revoke);
    return null;
  }

  /** A user cannot see ended access, so a revocation also reaches it below the path. */
  private async revokeEndedBy(key: ObjectKey, { grants, link, expectedGrants }: SharingChange): Promise<void> {
    if (grants === undefined && link !== '') return;
    const paths = await this.pathsWithin(key);
    if (paths.every(({ ended }) => ended === undefined)) return;
    const own = paths.find(({ name }) => name === key.name);
    if (expectedGrants !== undefined && expectedGrants !== formatGrants(own?.grants ?? [])) return;
    const spellings = paths.filter(({ name }) => folderPrefix(name) === folderPrefix(key.name));
    const before = [...(own?.grants ?? []), ...spellings.flatMap(({ ended }) => ended?.grants ?? [])];
    const lost = (right: Access) =>
      before
        .filter(({ access, text }) => {
          const kept = grants?.filter((grant) => grant.text === text);
          return right === 'read'
            ? kept?.length === 0
            : access === right && kept?.every((each) => each.access !== right);
        })
        .map(({ text }) => text);
    await this.revokeEnded({
      ...key,
      revocation: { read: lost('read'), write: lost('write'), endsLinks: link === '' },
    });
  }

  /** Includes both spellings of a folder. */
  private async pathsWithin({ account, container, name }: ObjectKey): Promise<SharedPath[]> {
    const stem = name.replace(/\/$/, '');
    const paths = await this.queries.pathsOf({ account, container }, stem);
    return paths.filter((path) => name === '' || `${path.name}/`.startsWith(`${stem}/`));
  }

  private async endedWithin(key: ObjectKey): Promise<SharedPath[]> {
    return (await this.pathsWithin(key)).filter(({ ended }) => ended !== undefined);
  }

  private changePaths(place: ContainerName, paths: SharedPath[], change: (path: SharedPath) => SharedPath) {
    return this.inBatches(place, paths, (step, key) => {
      const before = sharedPathOf(step.get(shareKey(key)));
      if (before !== null) storePath(step, this.clock, key, before, change(before));
    });
  }

  /** Runs the step `remove` once the container has no shares, so that a new container with its name inherits none. */
  async removeContainer(place: ContainerName, attempt: Attempt | null, remove: (step: Step) => Refused | null) {
    const key = containerKey(place.account, place.container);
    for (;;) {
      try {
        return await this.steps.run(attempt, [accountKey(place.account), key], (step) => {
          const hasShares = containerOf(step.get(key))?.hasShares;
          const refused = remove(step);
          if (refused === null && hasShares && step.get(tallyKey(place)) !== null) throw new SharesRemain();
          return refused;
        });
      } catch (error) {
        if (!(error instanceof SharesRemain)) throw error;
      }
      const tally = await this.table.get(tallyKey(place));
      if (tally !== null) await this.removePaths(place, tally, (step) => containerOf(step.get(key))?.objects === 0);
    }
  }

  /** `confirm` precedes the change, and may throw. */
  async revokeShares(
    { account }: Request<'revokeShares'>,
    confirm?: () => Promise<void>,
  ): Promise<{ isDone: boolean }> {
    const entry = await firstEntry(this.table, audienceKey(ANY_PATH, { account, container: '' }));
    if (entry === null) return { isDone: true };
    await confirm?.();
    await this.removePaths(parseAudienceKey(entry.key), entry, () => true);
    return { isDone: false };
  }

  /** The step does not count as growth, because it must work on a full store. */
  markAccessReset({ account }: Request<'markAccessReset'>): Promise<null> {
    return this.steps.run(null, [accountKey(account)], (step) => {
      const before = readAccount(step, account, this.clock);
      const accessResetAtMs = Math.max(this.clock.wallMs(), (before.accessResetAtMs ?? 0) + 1);
      step.put(accountEntry(accountKey(account), { ...before, accessResetAtMs }));
      return null;
    });
  }

  async revokeLinks({ account }: Request<'revokeLinks'>): Promise<number | null> {
    const entry = await firstEntry(this.table, audienceKey(ANY_LINK, { account, container: '' }));
    if (entry === null) return null;
    const place = parseAudienceKey(entry.key);
    const paths = (await this.queries.pathsOf(place)).filter(({ link }) => link !== '');
    await this.inSteps(place, entry, [...paths], (step, key) => removeLink(step, this.clock, key, () => true));
    return paths.length;
  }

  /** `confirm` precedes the change, and may throw. */
  async revokeGrantee(
    { account, user }: Request<'revokeGrantee'>,
    confirm?: () => Promise<void>,
  ): Promise<{ isDone: boolean }> {
    // `*` and the like are audiences too.
    if (!isName(account)) return { isDone: true };
    const first = (prefix: Uint8Array) => firstEntry(this.table, prefix);
    const find = async (name: string) =>
      user === null
        ? ((await first(sharersOf(name))) ?? (await first(sharersOf(`${name}:`).subarray(0, -1))))
        : await first(sharersOf(`${name}:${user}`));
    const entry = (await find(account)) ?? (await find(ENDED + account));
    if (entry === null) return { isDone: true };
    await confirm?.();
    const { audience, ...place } = parseAudienceKey(entry.key);
    if (place.container === IN_GROUP) await this.removeMember(place.account, audience);
    else {
      const paths = (await this.queries.pathsOf(place)).filter((path) => countedAudiences(path).has(audience));
      await this.inSteps(place, entry, paths, (step, key) => removeAudience(step, this.clock, key, audience));
    }
    return { isDone: false };
  }

  private removeMember(account: string, audience: string): Promise<unknown> {
    return this.steps.run(null, [accountKey(account)], (step) => {
      const without = (members: string) => members.split(',').filter((member) => audienceOf(member) !== audience);
      const groups = groupsOf(readAccount(step, account, this.clock).headers);
      const headers = Object.fromEntries(groups.map(([header, members]) => [header, without(members).join(',')]));
      step.remove(audienceKey(audience, { account, container: IN_GROUP }));
      return changeAccount(step, this.clock, { account, headers });
    });
  }

  /** A path is removed before those below it, so a nearer share never uncovers the one above. */
  private async removePaths(place: ContainerName, tally: TableEntry, isDue: (step: Step) => boolean): Promise<void> {
    await this.inSteps(place, tally, await this.queries.pathsOf(place), (step, key) => {
      if (isDue(step)) removePath(step, this.clock, key);
    });
  }

  /** `tally` is the entry that counted the paths before they were read. */
  private async inSteps(
    { account, container }: ContainerName,
    tally: TableEntry,
    paths: SharedPath[],
    change: (step: Step, key: ObjectKey) => void,
  ): Promise<void> {
    const current = paths.length === 0 ? await this.table.get(tally.key) : null;
    if (current !== null && Buffer.compare(current.value, tally.value) === 0)
      throw new ArchipelagoError('corrupt', `container ${account}/${container} counts shares that it does not have`, {
        hint: 'run `archipelago objects check`',
      });
    await this.inBatches({ account, container }, paths, change);
  }

  async inBatches(
    { account, container }: ContainerName,
    paths: SharedPath[],
    change: (step: Step, key: ObjectKey) => void,
  ): Promise<void> {
    const place = { account, container };
    while (paths.length > 0) {
      const batch = paths.splice(0, PATHS_A_STEP);
      const names = new Set(batch.flatMap(({ name }) => pathsAbove(name)));
      const audiences = new Set(batch.flatMap((path) => [...countedAudiences(path)]));
      const keys = [
        accountKey(account),
        containerKey(account, container),
        tallyKey(place),
        ...[...names].map((name) => shareKey({ ...place, name })),
        ...[...audiences].map((audience) => audienceKey(audience, place)),
      ];
      await this.steps.run(null, keys, (step) => {
        for (const { name } of batch) change(step, { ...place, name });
      });
    }
  }
}
