/** Random histories of two sites. Each restore, promotion and clean-up follows its own dry run. */
import assert from 'node:assert/strict';
import { isPending, planRestore } from '../../../src/backup/volumes/plan.ts';
import { restoreVolumes, setAsideCopies } from '../../../src/backup/volumes/restore-set.ts';
import { ArchipelagoError, GANETI_LABEL, Prng } from '../../../src/base/index.ts';
import { currentReplicas, isReplaced, type VolumeRecord } from '../../../src/registry/index.ts';
import { type Site, Sites } from './sites.ts';

const STEPS = 14;
const NAMES = ['db', 'log', 'wiki'];
export const DIFFERENCE = 'the real run differs from its dry run';
export const LOSS = 'a last copy was deleted';

/** Counts the outcomes, so that a test can show what the histories have reached. */
export type Tally = Record<string, number>;

export async function runVolumeHistory(seed: number, tally: Tally): Promise<void> {
  await new History(seed, tally).run();
}

/** Returns the report of a real run as its dry run would word it. */
const asPlanned = <Item extends { state: string }>(items: readonly Item[]) =>
  items.map((item) => ({ ...item, state: ['restored', 'removed'].includes(item.state) ? 'planned' : item.state }));

const orRefusal = <Result>(request: Promise<Result>) =>
  request.catch((error: unknown) => {
    if (error instanceof ArchipelagoError && error.code === 'conflict') return error.message;
    throw error;
  });

class History {
  private readonly sites = new Sites();
  private readonly prng: Prng;
  private readonly tally: Tally;
  private readonly log: string[] = [];

  constructor(seed: number, tally: Tally) {
    this.prng = new Prng(seed);
    this.tally = tally;
    this.log.push(`seed ${seed}`);
  }

  async run(): Promise<void> {
    const [first, second] = this.sites.all;
    for (const name of NAMES.slice(0, 2)) first.create(name, {});
    first.backUp();
    // Most leftovers need a failback.
    for (const site of [second, first].slice(0, this.prng.below(4))) await this.takeOver(site);
    const weights = {
      change: 6,
      backUp: 2,
      prune: 1,
      expire: 2,
      follow: 3,
      drill: 1,
      takeOver: 1,
      restore: 3,
      cleanUp: 5,
    };
    const steps = Object.entries(weights).flatMap(([step, weight]) => Array<string>(weight).fill(step));
    for (let count = 0; count < STEPS; count++) {
      const [site, step] = [this.pick(this.sites.all)!, this.pick(steps) as keyof typeof weights];
      this.log.push(`${site.clusterId} ${step}`);
      try {
        await this[step](site);
      } catch (cause) {
        throw new Error(`${(cause as Error).message}\n${this.log.join(', ')}`, { cause });
      }
    }
  }

  private change(site: Site): void {
    const { prng } = this;
    const name = this.pick(NAMES)!;
    const volume = this.pick(site.records().filter(({ kind }) => kind === 'volume'));
    const action = prng.below(10);
    if (action === 0 && site.registry.byName(name) === null)
      site.create(name, prng.chance(0.5) ? { [GANETI_LABEL]: 'disk' } : {});
    else if (volume === undefined) return;
    else if (action % 4 === 1 && prng.chance(0.6) && !site.attached.has(volume.id)) site.remove(volume);
    else if (isReplaced(volume)) return;
    else if (action === 2) site.snapshot(volume.id, `${volume.name}@${this.sites.newId()}`);
    else if (action === 3 && !site.attached.delete(volume.id)) site.attached.add(volume.id);
    else site.write(volume);
  }

  private backUp(site: Site): void {
    site.backUp();
  }

  private prune({ clusterId }: Site): void {
    do this.sites.prune(clusterId);
    while (this.prng.chance(0.5));
  }

  /** Removes a volume, and lets all earlier backups expire. */
  private async expire(site: Site): Promise<void> {
    const volumes = site.records().filter((each) => each.kind === 'volume' && !isReplaced(each));
    const volume = this.pick(volumes.filter(({ id }) => !site.attached.has(id)));
    if (volume !== undefined) site.remove(volume);
    while (this.sites.runs.length > 0) this.sites.prune(this.sites.runs[0]!.clusterId);
    site.backUp();
    await this.cleanUp(site);
  }

  private follow(site: Site): void {
    const { harness, registry } = site;
    const run = this.runsFor(site).at(-1);
    const { standby } = registry;
    if (standby !== null && (standby.promotion !== null || this.prng.chance(0.3))) {
      harness.do({ type: 'stopStandby', standbyId: standby.standbyId, removesReplicas: false });
      site.removeRetired();
      if (standby.promotion === null) return;
    }
    if (run === undefined) return;
    const source = { clusterId: run.clusterId, schedule: 'mirror', target: { location: '/target', id: 'target' } };
    const definition = { ...source, standbyId: this.sites.newId(), createdAt: this.sites.now() };
    if (registry.standby === null) harness.do({ type: 'followStandby', standby: definition });
    site.apply(run.backups);
  }

  private async takeOver(site: Site): Promise<void> {
    const other = this.sites.all.find((each) => each !== site)!;
    this.change(other);
    other.backUp();
    this.change(other);
    this.follow(site);
    do await this.promote(site);
    while (this.prng.chance(0.1));
    if (this.prng.chance(0.3)) site.backUp();
    if (this.prng.chance(0.3)) this.follow(other);
  }

  private async drill(site: Site): Promise<void> {
    if (!this.hasReplicas(site) || site.registry.standby!.promotion !== null) return;
    await site.request('drillStandby', { body: { suffix: `-${this.sites.newId()}` } });
  }

  private async promote(site: Site): Promise<void> {
    if (!this.hasReplicas(site)) return;
    const promote = (dryRun: boolean) => site.request('promoteStandby', { body: { dryRun, acceptLoss: true } });
    const plan = await this.changingNothing(site, () => promote(true));
    const result = await this.deletingNothing(site, () => promote(false));
    const view = ({ ok, volumes }: typeof plan) => [ok, asPlanned(volumes).map(({ id, newHandle, ...item }) => item)];
    assert.deepEqual(view(result), view(plan), DIFFERENCE);
    for (const { name, state, id, warnings } of result.volumes) {
      if (state === 'restored') assert.equal(String(site.registry.byName(name)?.id), id, DIFFERENCE);
      this.count(`promotion ${state}${this.checkSetAside(site, warnings)}`);
    }
    this.checkDisks(site);
  }

  private async restore(site: Site): Promise<void> {
    const run = this.pick(this.runsFor(site).slice(-2));
    if (run === undefined) return;
    const { standby } = site.registry;
    const request = {
      clusterId: run.clusterId,
      items: run.backups.map(({ header, description }) => ({ backup: header.id, description })),
      olderCopies: this.pick(['replace', 'replace', 'keep', undefined] as const),
      promotion: standby?.promotion ? { schedule: 'mirror', appliedRunAt: null } : undefined,
    };
    const planned = await this.changingNothing(site, () => restoreVolumes({ ...request, dryRun: true }, site.context));
    const { results } = await this.deletingNothing(site, async () => {
      const plan = await setAsideCopies(await planRestore(request, site.context), request, site.context);
      for (const item of plan.items.filter(isPending))
        site.publish(item, run.backups.find(({ header }) => header.id === item.header.id)!.state);
      return plan;
    });
    assert.deepEqual(results, planned, DIFFERENCE);
    for (const { state, warnings } of results) this.count(`restore ${state}${this.checkSetAside(site, warnings)}`);
    this.checkDisks(site);
  }

  private async cleanUp(site: Site): Promise<void> {
    const { prng } = this;
    const cleanUp = async (body: object) => (await site.request('cleanUpStandby', { body })).items;
    const listed = prng.chance(0.4) ? await cleanUp({ dryRun: true }) : [];
    const discard = listed.filter(({ kind }) => kind === 'volume' && prng.chance(0.5)).map(({ name }) => name);
    const body = { discard, acceptLoss: discard.length > 0 && prng.chance(0.5) };
    const before = site.records();
    const plan = await this.changingNothing(site, () => orRefusal(cleanUp({ ...body, dryRun: true })));
    const result = await orRefusal(cleanUp(body));
    assert.deepEqual(typeof result === 'string' ? result : asPlanned(result), plan, DIFFERENCE);
    const items = typeof result === 'string' ? [] : result;
    const removed = before.filter(({ id }) => site.records().every((each) => each.id !== id));
    const reported = items.filter(({ state }) => state === 'removed');
    assert.deepEqual(namesOf(removed), namesOf(reported), DIFFERENCE);
    const given = before.filter(({ name }) => body.acceptLoss && discard.includes(name));
    for (const record of removed) {
      const isGivenUp = given.some(
        ({ id }) => id === record.id || (record.kind === 'snapshot' && id === record.originId),
      );
      if (!isGivenUp) assert(this.survives(site, record, given, removed), `${LOSS}: ${record.name}`);
    }
    if (typeof result === 'string') this.count('clean-up refused');
    for (const { origin, state } of items) this.count(`clean-up ${origin} ${state}`);
  }

  /** A volume lives on in a later state, but a user's snapshot only in its own. `given` are the accepted losses. */
  private survives(site: Site, record: VolumeRecord, given: VolumeRecord[], removed: VolumeRecord[]): boolean {
    const { runs, parents } = this.sites;
    const state = site.stateOf(record);
    const isInVolume = removed.some((each) => each.id === record.originId && site.stateOf(each) === state);
    const isExact = record.kind === 'snapshot' && !record.replica && !isInVolume;
    const continues = (other: number | null): boolean =>
      other !== null && (other === state || (!isExact && continues(parents[other]!)));
    const here = [...site.records(), ...given].map((each) => site.stateOf(each));
    return [...here, ...runs.flatMap(({ backups }) => backups.map((each) => each.state))].some(continues);
  }

  private async changingNothing<Result>({ harness }: Site, dryRun: () => Promise<Result>): Promise<Result> {
    const before = new Map(harness.stored);
    const result = await dryRun();
    assert.deepEqual(harness.stored, before, 'a dry run has changed the registry');
    return result;
  }

  private async deletingNothing<Result>(site: Site, run: () => Promise<Result>): Promise<Result> {
    const before = site.records().map((record) => [record.id, site.stateOf(record)] as const);
    const result = await run();
    for (const [id, state] of before) assert.equal(site.stateOf(site.harness.volume(id)), state, LOSS);
    return result;
  }

  private checkSetAside(site: Site, warnings: readonly string[]): string {
    const names = warnings.flatMap((warning) => /keeps its data as '(.+)'/.exec(warning)?.[1] ?? []);
    for (const name of names) assert(site.registry.byName(name), `${DIFFERENCE}: '${name}' does not exist`);
    return names.length > 0 ? ', replacing' : '';
  }

  /** A restore or a promotion gives a Ganeti disk no second volume. */
  private checkDisks(site: Site): void {
    const copies = site.records().filter(({ restoredFrom, labels }) => restoredFrom && GANETI_LABEL in labels);
    assert(copies.filter(({ kind }) => kind === 'volume').length <= 1, 'two volumes are one Ganeti disk');
  }

  private hasReplicas({ registry }: Site): boolean {
    return registry.standby !== null && currentReplicas(registry.replicas(), registry.standby).size > 0;
  }

  private runsFor(site: Site) {
    return this.sites.runs.filter(({ clusterId }) => clusterId !== site.clusterId);
  }

  private pick<Item>(items: readonly Item[]): Item | undefined {
    return items.length === 0 ? undefined : items[this.prng.below(items.length)];
  }

  private count(outcome: string): void {
    this.tally[outcome] = (this.tally[outcome] ?? 0) + 1;
  }
}

const namesOf = (items: readonly { name: string }[]) => items.map(({ name }) => name).sort();
