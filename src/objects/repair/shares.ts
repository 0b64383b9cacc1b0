/**
 * Checks shares, and rebuilds the records that derive from them. The nearest share decides, so the loss of one could
 * open its objects to the share above it. A container that has lost a share therefore loses all of them.
 */
import { type ByteString, type TableEntry, toByteString, toText } from '../../mapper/index.ts';
import { allMembersOf } from '../sharing/grants.ts';
import type { SharedPath } from '../sharing/paths.ts';
import { audienceEntry, countedAudiences, IN_GROUP, linkEntry } from '../sharing/records.ts';
import { type IndexRecord, pathOf } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

/** The shares of one container that remain after a repair. */
interface Shares {
  /** `ACCOUNT 0 CONTAINER`. */
  readonly scope: ByteString;
  readonly isIntact: boolean;
  readonly paths: readonly SharedPath[];
  /** The number of paths for each audience. */
  readonly counts: ReadonlyMap<string, number>;
  readonly modifiedAtMs: number;
}

export class SharesStep implements RebuildStep {
  private readonly context: StepContext;
  private readonly pending: IndexRecord[] = [];
  private last: Shares | null = null;
  private checkedScope: ByteString | null = null;

  constructor(context: StepContext) {
    this.context = context;
  }

  visit(record: IndexRecord): void {
    const hasGroups = record.kind === 'a' && allMembersOf(record.value.headers).size > 0;
    if (hasGroups || record.kind === 'p' || record.kind === 'w' || record.kind === 'y') this.pending.push(record);
  }

  async catchUp(): Promise<void> {
    for (const record of this.pending.splice(0)) await this.check(record);
  }

  finish(): Promise<void> {
    return this.catchUp();
  }

  private async check({ kind, key, names, value }: IndexRecord): Promise<void> {
    const { findings } = this.context;
    if (kind === 'a') {
      const place = { account: toText(names[0]!), container: IN_GROUP };
      for (const member of allMembersOf(value.headers))
        await this.expect('w', audienceEntry(member, place, { count: 1, modifiedAtMs: value.createdAtMs }));
    } else if (kind === 'p') {
      const shares = await this.sharesOf(names[0]!, names[1]!);
      if (!shares.isIntact)
        findings.remove(key, `a share of container ${pathOf(`p${shares.scope}`)} is lost: ${pathOf(key)} is revoked`);
      else if (this.checkedScope !== shares.scope) await this.expectDerived(shares);
      this.checkedScope = shares.scope;
    } else if (kind === 'w') await this.checkAudience(key, names, value.count);
    else if (kind === 'y') {
      const [account, container] = [value.account, value.container].map((name) => toByteString(Buffer.from(name)));
      const { paths } = await this.sharesOf(account!, container!);
      const linked = paths.filter(({ link }) => link === names[0]);
      if (linked.some(({ name }) => name === value.name)) return;
      const problem = `a public link to ${value.account}/${value.container}/${value.name} belongs to no share`;
      if (linked[0] === undefined) findings.remove(key, problem);
      else findings.put(linkEntry(linked[0].link, { ...value, name: linked[0].name }), problem);
    }
  }

  private async checkAudience(key: ByteString, names: readonly ByteString[], stored: number): Promise<void> {
    const { findings, records } = this.context;
    const [audience = '', account = '', container = ''] = names;
    const isMember = async () => allMembersOf((await records.get('a', [account]))?.value.headers ?? {}).has(audience);
    const shares = container === IN_GROUP ? null : await this.sharesOf(account, container);
    const count = shares === null ? Number(await isMember()) : (shares.counts.get(audience) ?? 0);
    if (count === stored) return;
    const problem = `the share index counts ${stored} for ${pathOf(key)}, but there are ${count}`;
    const place = { account: toText(account), container: toText(container) };
    if (count === 0) findings.remove(key, problem);
    else findings.put(audienceEntry(audience, place, { count, modifiedAtMs: shares?.modifiedAtMs ?? 0 }), problem);
  }

  private async expectDerived({ scope, paths, counts, modifiedAtMs }: Shares): Promise<void> {
    const [account = '', container = ''] = toText(scope).split('\0');
    for (const [audience, count] of counts)
      await this.expect('w', audienceEntry(audience, { account, container }, { count, modifiedAtMs }));
    for (const { name, link } of paths)
      if (link !== '') await this.expect('y', linkEntry(link, { account, container, name }), name);
  }

  /** The key of a link is a credential, so a report names its object instead. */
  private async expect(kind: 'w' | 'y', entry: TableEntry, object?: string): Promise<void> {
    const key = toByteString(entry.key);
    if ((await this.context.records.get(kind, [key.slice(1)])) !== null) return;
    const what = object === undefined ? `the share index entry ${pathOf(key)}` : `the public link to ${object}`;
    this.context.findings.put(entry, `${what} is missing`);
  }

  private async sharesOf(account: ByteString, container: ByteString): Promise<Shares> {
    const { records } = this.context;
    const scope = `${account}\0${container}`;
    if (this.last?.scope === scope) return this.last;
    const stored: SharedPath[] = [];
    let tally = { count: 0, modifiedAtMs: 0 };
    for await (const { value } of records.all('p', `${scope}\0`)) {
      if ('count' in value) tally = value;
      else stored.push(value);
    }
    const isMarked = (await records.get('c', [account, container]))?.value.hasShares === true;
    const isIntact = isMarked && stored.length === tally.count;
    const paths = isIntact ? stored : [];
    const counts = new Map<string, number>();
    for (const audience of paths.flatMap((path) => [...countedAudiences(path)]))
      counts.set(audience, (counts.get(audience) ?? 0) + 1);
    this.last = { scope, isIntact, paths, counts, modifiedAtMs: tally.modifiedAtMs };
    return this.last;
  }
}
