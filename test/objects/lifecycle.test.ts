import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { DAY_MS, silentLog } from '../../src/base/index.ts';
import { LifecycleWalk } from '../../src/objects/index/lifecycle/walk.ts';
import { ObjectService } from '../../src/objects/index.ts';
import { progressEntry, progressOf } from '../../src/objects/lifecycle/progress.ts';
import { encodeLifecycle, type LifecycleRule } from '../../src/objects/lifecycle/rules.ts';
import { advanceTime, startTime } from '../../src/objects/lifecycle/time.ts';
import { objectEntry, objectOf } from '../../src/objects/object-codec.ts';
import { newSession } from '../gateway/swift/session.ts';

const HOUR_MS = 3_600_000;
const VERSIONED = { 'x-versions-enabled': 'true' };
const AFTER_A_DAY = { expiration: { days: 1 } };

/** The clock starts at noon. */
async function newBucket(headers = {}) {
  const session = await newSession(headers);
  const { clock, objects, table } = session;
  const startMs = clock.wallMs();
  const wall = { errorMs: 0 };
  // Requests keep the real time, so that their tokens stay valid. Only the index owner sees days pass.
  let passedMs = 12 * HOUR_MS;
  const ownerClock = {
    nowMs: () => passedMs,
    wallMs: () => startMs + passedMs + wall.errorMs,
    setTimer: clock.setTimer.bind(clock),
  };
  Object.assign(objects, { clock: ownerClock });
  const log = { ...silentLog, warn: vi.fn(), error: vi.fn() };
  // Expiry must work on a full store.
  const admit = () => expect.fail('a step of the walk needs free space');
  const newWalk = () =>
    new LifecycleWalk(new ObjectService({ ...objects.options, clock: ownerClock, admit, log }), log);
  let walk = newWalk();
  async function run() {
    await walk.run(() => false);
    // Otherwise a walk that fails would pass for one that spares an object.
    for (const [{ error }] of log.error.mock.calls) expect(error).toContain('damaged');
  }
  const setText = (text: string | null, container = 'box') =>
    objects.changeConfiguration({ account: 'demo', container, kind: 'lifecycle', text });
  return {
    ...session,
    wall,
    log,
    run,
    setText,
    setRules: (rules: Partial<LifecycleRule>[], container = 'box') =>
      setText(encodeLifecycle(rules.map((rule) => ({ id: 'r', isEnabled: true, filter: {}, ...rule }))), container),
    changeOwner() {
      walk = newWalk();
    },
    /** Runs the walk at this time since the first midnight. */
    at(days: number, moreMs = 0) {
      passedMs = days * DAY_MS + moreMs;
      return run();
    },
    tag: (name: string, value: string, key = 'state') =>
      objects.changeAttributes({
        account: 'demo',
        container: 'box',
        name,
        change: { tags: [{ key, value }] },
      }),
    names: async (container = 'box') =>
      String((await session.owner('GET', `/${container}`)).body)
        .split('\n')
        .filter(Boolean),
    versionIds: async () => (await session.versions()).map(({ version_id }) => version_id),
    /** Runs `interfere` after the walk's next scan of this kind of key, and before its steps. */
    afterScan(letter: string, interfere: () => Promise<unknown>) {
      const scan = table.scan.bind(table);
      const spy = vi.spyOn(table, 'scan').mockImplementation(async (query) => {
        const page = await scan(query);
        if (query.from[0] !== letter.charCodeAt(0)) return page;
        spy.mockRestore();
        await interfere();
        return page;
      });
    },
  };
}

describe('the expiry of current objects', () => {
  it('waits for the midnight after the last day, and leaves a tombstone', async () => {
    const { put, setRules, at, names, keyLetters, owner } = await newBucket();
    await put('a', 'text');
    await setRules([{ expiration: { days: 2 } }]);
    await at(3, -1);
    expect(await names()).toEqual(['a']);
    await at(3);
    expect([await names(), keyLetters().includes('g')]).toEqual([[], true]);
    expect((await owner('HEAD', '/box')).headers['x-container-bytes-used']).toBe(0);
  });

  it('selects by prefix, tags and size, and only in its own bucket', async () => {
    const { put, setRules, at, names, tag, owner, clock } = await newBucket();
    const sizes = { 'log/2': 2, 'log/3': 3, 'log/4': 4, 'log/other': 3, 'log/untagged': 3, logs: 3, off: 3, 'é/1': 1 };
    for (const [name, size] of Object.entries(sizes)) await put(encodeURI(name), 'x'.repeat(size));
    for (const name of ['log/2', 'log/3', 'log/4', 'logs']) await tag(name, 'old');
    await tag('log/other', 'new');
    await owner('PUT', '/box2');
    await owner('PUT', '/box2/%C3%A9/1', {}, 'x');
    const filter = { prefix: 'log/', tags: [{ key: 'state', value: 'old' }], largerThanBytes: 2, smallerThanBytes: 4 };
    await setRules([
      { filter, ...AFTER_A_DAY },
      { filter: { prefix: 'off' }, isEnabled: false, ...AFTER_A_DAY },
      { filter: { prefix: 'é' }, expiration: { dateMs: clock.wallMs() + 5 * DAY_MS } },
    ]);
    await at(5, -1);
    expect(await names()).toEqual(Object.keys(sizes).filter((name) => name !== 'log/3'));
    await at(5);
    expect([(await names()).includes('é/1'), await names('box2')]).toEqual([false, ['é/1']]);
  });

  it('does not take the value of another tag for a match, and applies the earliest rule', async () => {
    const { put, setRules, at, names, tag } = await newBucket();
    for (const key of ['state', 'other']) {
      await put(key, 'text');
      await tag(key, 'old', key);
    }
    const filter = { tags: [{ key: 'state', value: 'old' }] };
    await setRules([{ abortUploadDays: 1 }, { expiration: { days: 9 } }, { filter, ...AFTER_A_DAY }]);
    await at(2);
    expect(await names()).toEqual(['other']);
  });

  it('does not take a dynamic large object for as small as its manifest', async () => {
    const { put, setRules, at, names, owner } = await newBucket();
    await put('segments/1', 'x'.repeat(10));
    await owner('PUT', '/box/large', { 'x-object-manifest': 'box/segments/' }, '');
    await setRules([{ filter: { smallerThanBytes: 5 }, ...AFTER_A_DAY }]);
    await at(2);
    expect(await names()).toEqual(['large', 'segments/1']);
    await setRules([{ filter: { prefix: 'large' }, ...AFTER_A_DAY }]);
    await at(3);
    expect(await names()).toEqual(['segments/1']);
  });

  it.each(['unchanged', 'replaced', 'retagged', 'without its rule'])(
    'judges again an object that is %s',
    async (how) => {
      const { put, setRules, setText, at, names, tag, afterScan } = await newBucket();
      await put('a', 'text');
      await tag('a', 'old');
      await setRules([{ filter: { tags: [{ key: 'state', value: 'old' }] }, ...AFTER_A_DAY }]);
      const interfere = vi.fn(async () => {
        if (how === 'replaced') await put('a', 'new');
        await (how === 'without its rule' ? setText(null) : tag('a', how === 'retagged' ? 'new' : 'old'));
      });
      afterScan('o', interfere);
      await at(9);
      expect([interfere.mock.calls.length, await names()]).toEqual([1, how === 'unchanged' ? [] : ['a']]);
    },
  );
});

describe('the expiry of versions', () => {
  it('adds one delete marker, then removes the version, and the marker when it is alone', async () => {
    const { put, setRules, at, read, versionIds, keyLetters, owner } = await newBucket(VERSIONED);
    const first = await put('a', 'text');
    await setRules([{ ...AFTER_A_DAY, noncurrent: { days: 3 } }]);
    await at(2);
    await at(6, -1);
    expect([await read('a'), await versionIds()]).toEqual([404, [expect.any(String), first]]);
    await at(6);
    expect([(await versionIds()).length, keyLetters().includes('g')]).toEqual([1, true]);
    await at(6, HOUR_MS);
    expect(await versionIds()).toEqual([]);
    expect((await owner('DELETE', '/box')).status).toBe(204);
    await at(7);
    expect(keyLetters()).toBe('ag');
  });

  it('replaces only the null version by a marker while versioning is suspended', async () => {
    const { put, setRules, at, read, versionIds, owner } = await newBucket(VERSIONED);
    const versioned = await put('a', '1');
    await owner('POST', '/box', { 'x-versions-enabled': 'false' });
    await put('a', '2');
    await setRules([AFTER_A_DAY]);
    await at(2);
    await at(9);
    expect([await read('a'), await versionIds()]).toEqual([404, ['null', versioned]]);
  });

  it('never removes a marker that hides a version, nor one that no rule names', async () => {
    const { put, setRules, at, versionIds, owner } = await newBucket(VERSIONED);
    await put('hidden', 'text');
    for (const name of ['hidden', 'alone', 'other']) await owner('DELETE', `/box/${name}`);
    const [alone, ...others] = await versionIds();
    const expiration = { removesMarkers: true };
    await setRules([
      { filter: { prefix: 'alone' }, expiration },
      { filter: { prefix: 'hidden' }, expiration },
      { filter: { prefix: 'other' }, expiration: { removesMarkers: false }, noncurrent: { days: 1 } },
    ]);
    await at(50);
    expect([typeof alone, await versionIds()]).toEqual(['string', others]);
  });

  it('counts from the successor, and again after a version was restored', async () => {
    const { put, setRules, at, versionIds, owner } = await newBucket(VERSIONED);
    await setRules([{ noncurrent: { days: 10 } }]);
    const old = await put('a', '1');
    await at(100);
    await owner('DELETE', `/box/a?version-id=${await put('a', '2')}`);
    await at(200);
    const newest = await put('a', '3');
    await at(211, -1);
    expect(await versionIds()).toEqual([newest, old]);
    await at(211);
    expect(await versionIds()).toEqual([newest]);
  });

  it('passes over a locked version until its lock has ended', async () => {
    const { put, setRules, at, versionIds, objects, clock } = await newBucket(VERSIONED);
    const box = { account: 'demo', container: 'box' };
    await objects.changeContainer({ ...box, headers: {}, mayCreate: false, lock: {} });
    await put('a', 'unlocked');
    const locked = await put('a', 'locked');
    const retention = { mode: 'GOVERNANCE', untilMs: clock.wallMs() + 20 * DAY_MS } as const;
    await objects.changeAttributes({ ...box, name: 'a', change: { retention } });
    await setRules([{ ...AFTER_A_DAY, noncurrent: { days: 1 } }]);
    await at(2);
    await at(19);
    expect(await versionIds()).toEqual([expect.any(String), locked]);
    await at(20);
    expect(await versionIds()).not.toContain(locked);
  });

  it('keeps the newest noncurrent versions across slices, without counting markers', async () => {
    const { put, setRules, at, versionIds, owner, table } = await newBucket(VERSIONED);
    const ids: string[] = [];
    for (const body of '123456') ids.unshift(await put('a', body));
    await owner('DELETE', '/box/a');
    await put('a', '7');
    const [current, marker] = await versionIds();
    await setRules([{ noncurrent: { days: 1, keptVersions: 3 } }]);
    table.sliceEntries = 2;
    await at(9);
    expect(await versionIds()).toEqual([current, marker, ...ids.slice(0, 3)]);
  });

  it('spares a version if the rule is deleted after the scan', async () => {
    const { put, setRules, setText, at, versionIds, afterScan } = await newBucket(VERSIONED);
    for (const body of '12') await put('a', body);
    await setRules([{ noncurrent: { days: 1 } }]);
    afterScan('v', () => setText(null));
    await at(9);
    expect(await versionIds()).toHaveLength(2);
  });

  it('spares a version that a client restores and deletes again after the scan', async () => {
    const { put, setRules, at, versionIds, owner, afterScan } = await newBucket(VERSIONED);
    const [old, successor] = [await put('a', '1'), await put('a', '2')];
    await owner('DELETE', '/box/a');
    const [marker] = await versionIds();
    await setRules([{ noncurrent: { days: 1 } }]);
    afterScan('v', async () => {
      for (const id of [marker, successor]) await owner('DELETE', `/box/a?version-id=${id}`);
      await owner('DELETE', '/box/a');
    });
    await at(9);
    expect(await versionIds()).toEqual([expect.any(String), old]);
  });

  it.each([
    ['a kept version', 1, { days: 1, keptVersions: 1 }],
    ['its successors', 2, { days: 1 }],
  ])('spares a version if a client deletes %s after the scan', async (_what, count, noncurrent) => {
    const { put, setRules, at, versionIds, owner, afterScan } = await newBucket(VERSIONED);
    const ids = [await put('a', '1'), await put('a', '2'), await put('a', '3')];
    await setRules([{ noncurrent }]);
    afterScan('v', async () => {
      for (const id of ids.slice(1, 1 + count)) await owner('DELETE', `/box/a?version-id=${id}`);
      if (count === 2) await put('a', '4');
    });
    await at(9);
    expect(await versionIds()).toEqual([expect.any(String), ids[0]]);
  });
});

describe('the expiry of multipart uploads', () => {
  it('aborts those that a rule selects, unless the rule is deleted after the scan', async () => {
    const { setRules, setText, at, objects, afterScan, table } = await newBucket();
    const settings = { metadata: { headers: {}, contentType: '', deleteAt: null } };
    for (const name of ['kept', 'tmp/a'])
      await objects.createUpload({ account: 'demo', container: 'box', name, id: '1', settings });
    const uploads = () => table.entries.flatMap(({ key }) => /^u.*\0(.*)\0/.exec(String(Buffer.from(key)))?.[1] ?? []);
    const rules = [
      { filter: { prefix: 'tmp/' }, abortUploadDays: 2 },
      { filter: { prefix: 'kept' }, abortUploadDays: 5, ...AFTER_A_DAY },
    ];
    await setRules(rules);
    await at(3, -1);
    afterScan('u', () => setText(null));
    await at(3);
    expect(uploads()).toEqual(['kept', 'tmp/a']);
    await setRules(rules);
    await at(3, HOUR_MS);
    expect(uploads()).toEqual(['kept']);
  });
});

describe('a wrong clock at the index owner', () => {
  it('deletes nothing early when it is years ahead, also after a change of owner', async () => {
    const { put, setRules, at, names, wall, changeOwner, log, clock } = await newBucket();
    await put('a', 'text');
    await setRules([{ expiration: { days: 7 } }, { expiration: { dateMs: clock.wallMs() + 30 * DAY_MS } }]);
    await at(1);
    wall.errorMs = 3650 * DAY_MS;
    await at(1, HOUR_MS);
    changeOwner();
    await at(1, 5 * HOUR_MS);
    expect([await names(), log.warn.mock.calls.length]).toEqual([['a'], 2]);
    wall.errorMs = 0;
    await at(8, -1);
    expect(await names()).toEqual(['a']);
    await at(8);
    expect(await names()).toEqual([]);
  });

  it('does not age the objects that were written while it was set back', async () => {
    const { put, setRules, at, names, wall, changeOwner } = await newBucket();
    await put('before', 'text');
    await setRules([{ expiration: { days: 7 } }]);
    await at(1);
    wall.errorMs = -365 * DAY_MS;
    await at(1, 1000);
    await put('during', 'text');
    wall.errorMs = 0;
    changeOwner();
    await at(1, HOUR_MS);
    expect(await names()).toEqual(['before', 'during']);
    await at(8);
    expect(await names()).toEqual(['during']);
    await at(9);
    expect(await names()).toEqual([]);
  });

  it('never takes lifecycle time back or faster than its limit, and its state fits into an entry', () => {
    const ticks = fc.array(fc.tuple(fc.integer({ min: -900, max: 900 }), fc.nat(HOUR_MS)), { size: 'large' });
    fc.assert(
      fc.property(ticks, (jumps) => {
        let time = startTime(1000 * DAY_MS);
        for (const [days, elapsedMs] of jumps) {
          const next = advanceTime(time, (1000 + days) * DAY_MS, elapsedMs);
          expect(next.reachedMs - time.reachedMs).toSatisfy((ms: number) => ms >= 0 && ms <= 4 * elapsedMs);
          time = next;
        }
        const entry = progressEntry({ time, search: Buffer.from('k'), cursors: Array(99).fill(Buffer.alloc(1500, 1)) });
        expect([progressOf(entry)?.time, entry.value.byteLength < 60_000]).toEqual([time, true]);
      }),
      { numRuns: 30 },
    );
  });
});

describe('the lifecycle walk', () => {
  it('neither changes nor reads the records of an index without rules', async () => {
    const { put, at, table } = await newBucket();
    await put('a', 'text');
    const [entries, scanned] = [table.entries, table.scanned];
    await at(900);
    expect([table.entries === entries, table.scanned]).toEqual([true, scanned]);
  });

  it('serves a small bucket beside a huge one, which the next owner continues', async () => {
    const { put, setRules, at, run, names, read, owner, table, changeOwner } = await newBucket();
    await put('0', 'text');
    const template = table.entries.find(({ key }) => key[0] === 'o'.charCodeAt(0))!;
    const copies = Array.from({ length: 290 }, (_, index) =>
      objectEntry(Buffer.concat([template.key, Buffer.from(String(index))]), objectOf(template)!),
    );
    await table.change([], () => ({ result: null, put: copies, remove: [] }));
    await put('last', 'x');
    await owner('PUT', '/small');
    await owner('PUT', '/small/a', {}, 'x');
    for (const container of ['box', 'small'])
      await setRules([{ filter: { smallerThanBytes: 2 }, ...AFTER_A_DAY }], container);
    const scan = table.scan.bind(table);
    vi.spyOn(table, 'scan').mockImplementation((query) => scan(query.limit === 100 ? { ...query, limit: 1 } : query));
    await at(9);
    expect([await names('small'), await read('last')]).toEqual([[], 'x']);
    changeOwner();
    await run();
    expect(await read('last')).toBe(404);
    await at(9, HOUR_MS);
    await run();
    const { scanned } = table;
    await at(9, HOUR_MS + 10_000);
    // Both buckets rest, so only their configurations are read.
    expect(table.scanned - scanned).toBe(2);
  });

  it('skips a bucket whose configuration is damaged, and reports it', async () => {
    const { put, setRules, setText, at, names, owner, log } = await newBucket();
    await put('a', 'text');
    await setText('{"version":1,"rules":[{"id":"r","isEnabled":true,"filter":{"prefi":"x"},"expiration":{"days":1}}]}');
    await owner('PUT', '/next');
    await owner('PUT', '/next/a', {}, 'x');
    await setRules([AFTER_A_DAY], 'next');
    await at(9);
    expect([await names(), await names('next')]).toEqual([['a'], []]);
    expect(log.error).toHaveBeenCalledWith(
      expect.objectContaining({ record: 'lifecycle/demo/box' }),
      expect.any(String),
    );
  });
});
