/**
 * Object lock in the index, against a seeded model: whatever requests arrive by whichever protocol, a locked version
 * keeps its content and its metadata, and an unlocked one can be deleted.
 */
import { expect, it } from 'vitest';
import { Prng, silentLog } from '../../../src/base/index.ts';
import type { AttributeChange, Retention } from '../../../src/objects/core/attributes.ts';
import { LifecycleWalk } from '../../../src/objects/index/lifecycle/walk.ts';
import { ObjectService } from '../../../src/objects/index.ts';
import { encodeLifecycle } from '../../../src/objects/lifecycle/rules.ts';
import { newSession, type Session } from '../../gateway/swift/session.ts';
import { TestClock } from '../support.ts';

const BOX = { account: 'demo', container: 'box' };
const NAMES = ['a', 'b', 'folder/c'];
const HOUR_MS = 3_600_000;
const STEPS = 120;

interface Version {
  readonly name: string;
  readonly number: number;
  readonly body: string;
  readonly note: string;
  retention: Retention | undefined;
  hasLegalHold: boolean;
}

class Model {
  readonly refusals = new Set<string>();
  private readonly session: Session;
  private readonly prng: Prng;
  private versions: Version[] = [];
  private defaultMode: Retention['mode'] | undefined;
  private uploads = 0;

  constructor(session: Session, seed: number) {
    this.session = session;
    this.prng = new Prng(seed);
  }

  async run(): Promise<void> {
    // These become `null` versions.
    for (const name of NAMES) await this.upload(name);
    await this.session.owner('POST', '/box', { 'x-versions-enabled': 'true' });
    await this.configure();
    const operations = [
      () => this.upload(this.pick(NAMES)),
      () => this.configure(),
      () => this.hide(),
      () => this.wait(),
      () => this.move(),
      () => this.post(),
      ...[this.retain, this.retain, this.hold, this.delete].map((each) => async () => {
        if (this.versions.length > 0) await each.call(this, this.pick(this.versions));
      }),
    ];
    for (let step = 0; step < STEPS; step++) {
      await this.pick(operations)();
      if (step % 20 === 19) await this.check();
    }
  }

  private pick<Item>(items: readonly Item[]): Item {
    return items[this.prng.below(items.length)]!;
  }

  private get nowMs(): number {
    return this.session.clock.wallMs();
  }

  private isRetained({ retention }: Version, bypass: boolean): boolean {
    return retention !== undefined && retention.untilMs > this.nowMs && !(bypass && retention.mode === 'GOVERNANCE');
  }

  private isLocked(version: Version, bypass = false): boolean {
    return version.hasLegalHold || this.isRetained(version, bypass);
  }

  private expectOutcome(what: string, isRefused: boolean, mustBeRefused: boolean): void {
    expect(isRefused, what).toBe(mustBeRefused);
    if (isRefused) this.refusals.add(what);
  }

  private add(name: string, number: unknown, { body, note }: Pick<Version, 'body' | 'note'>): void {
    const retention = this.defaultMode && { mode: this.defaultMode, untilMs: this.nowMs + 24 * HOUR_MS };
    this.versions.push({ name, number: Number(number), body, note, retention, hasLegalHold: false });
  }

  private async currentOf(name: string): Promise<Version | undefined> {
    const { object } = await this.session.objects.look({ ...BOX, name });
    return this.versions.find(({ number }) => number === object?.version);
  }

  private async upload(name: string): Promise<void> {
    const body = `upload ${this.uploads++}`;
    const headers = { 'x-object-meta-note': body, ...(this.prng.chance(0.3) && { 'x-delete-after': '7200' }) };
    this.add(name, await this.session.put(name, body, headers), { body, note: body });
  }

  private async configure(): Promise<void> {
    const mode = this.pick([undefined, 'GOVERNANCE', 'COMPLIANCE'] as const);
    const lock = mode ? ({ defaultRetention: { mode, unit: 'days', count: 1 } } as const) : {};
    await this.session.objects.changeContainer({ ...BOX, headers: {}, mayCreate: false, lock });
    this.defaultMode = mode;
  }

  /** These requests must remove no version. */
  private async hide(): Promise<void> {
    const { owner } = this.session;
    const name = this.pick(NAMES);
    const requests = [
      () => owner('DELETE', `/box/${name}`),
      () => owner('DELETE', '/box?delimiter=/'),
      () => owner('POST', '?bulk-delete', {}, `box/${name}`),
      () => owner('POST', '/box', { 'x-versions-enabled': 'false' }),
      () => owner('POST', '/box', { 'x-container-policy-versioning': 'none' }),
    ];
    expect((await this.pick(requests)()).status).toBeLessThan(500);
  }

  private async wait(): Promise<void> {
    const { clock, objects } = this.session;
    clock.advance(this.prng.below(3) * HOUR_MS);
    await objects.sweep(100, clock.nowMs());
    expect(this.dueExpiries()).toBe(0);
  }

  private dueExpiries(): number {
    const keys = this.session.table.entries.map(({ key }) => Buffer.from(key).toString());
    return keys.filter((key) => key[0] === 'x' && Number(key.slice(1, 13)) * 1000 <= this.nowMs).length;
  }

  /** The target does not inherit the lock of its source. */
  private async move(): Promise<void> {
    const [from, to] = [this.pick(NAMES), this.pick(NAMES)];
    const source = await this.currentOf(from);
    if (source === undefined) return;
    const { status, headers } = await this.session.owner('MOVE', `/box/${from}`, { destination: `box/${to}` });
    expect(status).toBe(201);
    this.add(to, headers['x-object-version'], source);
  }

  private async post(): Promise<void> {
    const version = await this.currentOf(this.pick(NAMES));
    if (version === undefined) return;
    const note = `note ${this.uploads++}`;
    const { status } = await this.session.owner('POST', `/box/${version.name}`, { 'x-object-meta-note': note });
    this.expectOutcome('post', status === 403, this.isLocked(version));
    if (status === 202) Object.assign(version, { note });
  }

  private change({ name, number }: Version, change: AttributeChange, bypass: boolean) {
    const bypasses = bypass && ({ bypassesGovernance: true } as const);
    return this.session.objects.changeAttributes({ ...BOX, name, version: number, change, ...bypasses });
  }

  private async retain(version: Version): Promise<void> {
    const mode = this.pick([undefined, 'GOVERNANCE', 'COMPLIANCE'] as const);
    const retention = mode && { mode, untilMs: this.nowMs + (1 + this.prng.below(30)) * HOUR_MS };
    const bypass = this.prng.chance(0.4);
    const isExtended =
      mode === version.retention?.mode && (retention?.untilMs ?? 0) >= (version.retention?.untilMs ?? 0);
    const isRefused = 'refused' in (await this.change(version, { retention: retention ?? null }, bypass));
    this.expectOutcome(`retain ${bypass}`, isRefused, this.isRetained(version, bypass) && !isExtended);
    if (!isRefused) version.retention = retention;
  }

  private async hold(version: Version): Promise<void> {
    version.hasLegalHold = this.prng.chance(0.4);
    const result = await this.change(version, { hasLegalHold: version.hasLegalHold || null }, false);
    expect(result).not.toHaveProperty('refused');
  }

  private async delete(version: Version): Promise<void> {
    const { objects, owner } = this.session;
    const { name, number } = version;
    const way = this.pick(['swift', 'bulk', 'bypass'] as const);
    const target = { ...BOX, name, version: number };
    const isRefused = await {
      swift: async () => (await owner('DELETE', `/box/${name}?version-id=${number}`)).status === 403,
      bulk: async () => (await objects.removeAll({ account: 'demo', doomed: [target] }))[0]?.refused === 'locked',
      bypass: async () =>
        'refused' in (await objects.removeVersion({ ...target, conditions: {}, bypassesGovernance: true })),
    }[way]();
    this.expectOutcome(`delete ${way}`, isRefused, this.isLocked(version, way === 'bypass'));
    if (!isRefused) this.versions = this.versions.filter((each) => each !== version);
  }

  private async check(): Promise<void> {
    const { objects, owner, versions } = this.session;
    expect((await versions()).filter(({ bytes }) => bytes > 0)).toHaveLength(this.versions.length);
    for (const { name, number, body, note } of this.versions) {
      const response = await owner('GET', `/box/${name}?version-id=${number}`);
      expect([String(response.body), response.headers['x-object-meta-note']]).toEqual([body, note]);
    }
    const current = await objects.surveyLocks(BOX);
    const old = await objects.surveyLocks({ ...BOX, from: current.next! });
    const locked = this.versions.filter((version) => this.isLocked(version));
    expect(current.versions + old.versions).toBe(locked.length);
    expect(current.legalHolds + old.legalHolds).toBe(locked.filter(({ hasLegalHold }) => hasLegalHold).length);
  }
}

it('no request removes or changes a locked version', async () => {
  const refusals = new Set<string>();
  for (let seed = 1; seed <= 12; seed++) {
    const model = new Model(await newSession(), seed);
    await model.run().catch((cause: unknown) => Promise.reject(new Error(`seed ${seed}`, { cause })));
    for (const refusal of model.refusals) refusals.add(refusal);
  }
  expect([...refusals].sort().join()).toBe('delete bulk,delete bypass,delete swift,post,retain false,retain true');
});

it('a lifecycle walk passes over a locked version, and removes it once the lock has ended', async () => {
  const { objects, put, versions, clock } = await newSession({ 'x-versions-enabled': 'true' });
  await objects.changeContainer({ ...BOX, headers: {}, mayCreate: false, lock: {} });
  const locked = await put('a', 'locked');
  const retention = { mode: 'GOVERNANCE', untilMs: clock.wallMs() + 10 * 24 * HOUR_MS } as const;
  await objects.changeAttributes({ ...BOX, name: 'a', change: { retention } });
  await put('a', 'unlocked');
  const current = await put('a', 'current');
  const text = encodeLifecycle([{ id: 'r', isEnabled: true, filter: {}, noncurrent: { days: 1 } }]);
  await objects.changeConfiguration({ ...BOX, kind: 'lifecycle', text });
  const ownerClock = Object.assign(new TestClock(), { wallOffsetMs: clock.wallMs() });
  const walk = new LifecycleWalk(new ObjectService({ ...objects.options, clock: ownerClock }), silentLog);
  const idsAfter = async (days: number) => {
    ownerClock.advance(days * 24 * HOUR_MS);
    await walk.run(() => false);
    return (await versions()).map(({ version_id }) => version_id);
  };
  await idsAfter(0);
  expect(await idsAfter(5)).toEqual([current, locked]);
  expect(await idsAfter(6)).toEqual([current]);
});
