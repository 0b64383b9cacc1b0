/** Random moves, deletions, restores and purges, compared with a model of files and with the index's invariant. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { Container } from '../../../src/object-client/container.ts';
import { listHistory } from '../../../src/object-client/objects/history.ts';
import type { Session, StorageRequest } from '../../../src/object-client/protocol.ts';
import { placeOf } from '../../../src/objects/core/keys.ts';
import { objectOf } from '../../../src/objects/object-codec.ts';
import { oldVersionOf } from '../../../src/objects/version-codec.ts';
import { BOX, newTrash } from './fixture.ts';

type Trash = Awaited<ReturnType<typeof newTrash>>;

const NAMES = ['a', 'b', 'c'];
const TAME = ['put', 'put', 'move', 'move', 'move', 'remove', 'remove', 'restore', 'purge', 'empty'] as const;
const WILD = ['destroy', 'destroy', 'return', 'copy', 'touch', 'expire', 'suspend', 'empty-all'] as const;

const actionsOf = <Kind>(kinds: readonly Kind[]) =>
  fc.array(
    fc.record({
      kind: fc.constantFrom(...kinds),
      name: fc.constantFrom(...NAMES),
      to: fc.constantFrom(...NAMES),
      pick: fc.nat(20),
    }),
    { minLength: 20, maxLength: 30 },
  );

/** Each upload has its own size, which identifies its content. */
const recordsOf = ({ table }: Trash) =>
  table.entries.flatMap((entry) => {
    const letter = String.fromCharCode(entry.key[0]!);
    const record = letter === 'o' ? objectOf(entry) : letter === 'v' ? oldVersionOf(entry) : null;
    return record === null ? [] : { ...record, name: placeOf(entry.key).name, isCurrent: letter === 'o' };
  });

const sum = (numbers: Iterable<number>) => [...numbers].reduce((total, each) => total + each, 0);
const sorted = (numbers: Iterable<number>) => [...new Set(numbers)].sort((a, b) => a - b);

async function expectInvariant(trash: Trash) {
  const records = recordsOf(trash);
  for (const { name, version, size, isUncharged, isMarker, isCurrent, movedTo, twin } of records) {
    if (twin) expect(records.find((each) => each.version === twin.version)).toMatchObject({ name: twin.name, size });
    const target = records.find((each) => each.version === movedTo?.version);
    if (movedTo) expect(target).toMatchObject({ name: movedTo.name, size, movedFrom: { name, version } });
    if (isCurrent) expect(movedTo ?? isUncharged).toBeUndefined();
    const source = isMarker ? records.find((each) => each.movedTo?.marker === version)?.isUncharged : movedTo;
    if (isUncharged) expect(source).toBeDefined();
  }
  const charged = records.filter(({ isUncharged }) => !isUncharged);
  expect(await trash.usage()).toEqual([sum(charged.map(({ size }) => size)), charged.length]);
}

function containerOf({ owner }: Trash): Container {
  const send = async ({ method, query }: StorageRequest) => {
    const response = await owner(method, `/box?${new URLSearchParams(query)}`);
    return { ...response, body: Buffer.from(String(response.body)) };
  };
  return new Container({ send } as unknown as Session, BOX.account, BOX.container);
}

it('keeps the history of each file, charges each content once, and purges only deleted files', async () => {
  await fc.assert(
    fc.asyncProperty(actionsOf(TAME), async (actions) => {
      const trash = await newTrash();
      /** A file is the list of its contents, the current one first. */
      const live = new Map<string, number[]>();
      let deleted: { id: string; name: string; file: number[] }[] = [];
      for (const [index, { kind, name, to, pick }] of actions.entries()) {
        const [file, entry] = [live.get(name), deleted[pick % deleted.length]];
        trash.table.sliceEntries = 1 + pick;
        if (kind === 'put') {
          await trash.put(name, 'x'.repeat(index + 1));
          live.set(name, [index + 1, ...(file ?? [])]);
        } else if (kind === 'move' && file && name !== to) {
          await trash.move(name, to);
          live.set(to, [...file, ...(live.get(to) ?? [])]).delete(name);
        } else if (kind === 'remove') {
          await trash.owner('DELETE', `/box/${name}`, { 'x-deletion-id': `d${index}` });
          if (file) deleted.push({ id: `d${index}`, name, file });
          live.delete(name);
        } else if (kind === 'restore' && entry) {
          const { restored } = await trash.restore(`&name=${entry.name}&deletion=${entry.id}&to=${to}`);
          expect(restored).toBe(Number(!live.has(to)));
          if (restored === 1) [deleted] = [deleted.filter((each) => each !== entry), live.set(to, entry.file)];
        } else if ((kind === 'purge' && entry) || kind === 'empty') {
          const purged = kind === 'purge' ? [entry!] : deleted;
          const { freedBytes } = await trash.empty(kind === 'purge' ? `&deletion=${entry!.id}` : '');
          expect(freedBytes).toBe(sum(purged.flatMap((each) => each.file)));
          deleted = deleted.filter((each) => !purged.includes(each));
        }
        trash.table.sliceEntries = 100;
        const contents = [...live.values(), ...deleted.map((each) => each.file)].flat();
        expect(sorted(recordsOf(trash).flatMap(({ size }) => size || []))).toEqual(sorted(contents));
        expect((await trash.usage())[0]).toBe(sum(contents));
        const listed: { deletionId: string; bytes: number }[] = (await trash.all('GET', '=list')).objects;
        expect(listed.map((row) => `${row.deletionId}:${row.bytes}`).sort()).toEqual(
          deleted.map((each) => `${each.id}:${each.file[0]}`).sort(),
        );
        await expectInvariant(trash);
      }
      for (const [name, file] of live) {
        const history = await listHistory(containerOf(trash), name);
        expect(history[0]).toMatchObject({ name, bytes: file[0], latest: true });
        for (const size of file) {
          const [version, ...twins] = history.filter(({ bytes }) => bytes === size);
          expect([await trash.read(`${version!.name}?version-id=${version!.versionId}`), twins]).toEqual([
            'x'.repeat(size),
            [],
          ]);
        }
      }
      await trash.remove(...NAMES);
      await trash.empty();
      expect(recordsOf(trash)).toEqual([]);
    }),
    { numRuns: 25 },
  );
});

it('keeps its counts exact and each content charged, whatever happens to single versions', async () => {
  await fc.assert(
    fc.asyncProperty(actionsOf([...TAME, ...WILD]), async (actions) => {
      const trash = await newTrash();
      const { owner } = trash;
      const moments: string[] = [];
      let isSuspended = false;
      for (const [index, { kind, name, to, pick }] of actions.entries()) {
        moments.push(trash.moment());
        const records = recordsOf(trash);
        const record = records[pick % records.length];
        const version = record && `/box/${record.name}?version-id=${record.version}`;
        if (kind === 'put') await trash.put(name, 'x'.repeat(index + 1));
        else if (kind === 'move') await owner('MOVE', `/box/${name}`, { destination: `box/${to}` });
        else if (kind === 'remove') await trash.remove(name);
        else if (kind === 'restore') await trash.restore();
        else if (kind === 'return') await trash.restore(`&at=${moments[pick % moments.length]}`);
        else if (kind === 'touch') await owner('POST', `/box/${name}`, { 'x-object-meta-color': 'red' });
        else if (kind === 'destroy' && version) await owner('DELETE', version);
        else if (kind === 'copy' && version) await owner('COPY', version, { destination: `box/${to}` });
        else if (kind === 'expire') await trash.walkAfter(0.7);
        else if (kind === 'suspend') {
          isSuspended = !isSuspended;
          await trash.call('POST', `=set&confirm=true&retention=${isSuspended ? 'off' : 3600}`);
          if (isSuspended) await owner('POST', '/box', { 'x-versions-enabled': 'false' });
        } else await trash.empty(kind === 'empty-all' ? '&all-versions=true' : '');
        await expectInvariant(trash);
      }
    }),
    { numRuns: 25 },
  );
});
