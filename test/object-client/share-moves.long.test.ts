/** Random shares, links and moves, which are interrupted after each step or left unfinished. */
import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { startMovers } from './movers.ts';

const FOLDERS = ['box/a', 'box/a/b', 'box/a/b/c', 'box/a/d', 'box/e', 'box/e/b', 'attic/f'];
const GRANTS = ['read=other', 'read=third', 'read=other,third', 'read=.none'];
const READERS = { other: 'bob', third: 'eve' };

it.each(Array.from({ length: 150 }, (_, seed) => seed))('seed %i exposes nothing', async (seed) => {
  let draws = 0;
  const below = (count: number) => hash('sha256', `${seed} ${draws++}`, 'buffer').readUInt32BE() % count;
  const pick = (items: readonly string[]) => items[below(items.length)]!;
  const someFolders = (odds: number) => FOLDERS.filter(() => below(odds) === 0).map((path) => path + pick(['', '/']));
  const files = FOLDERS.filter(() => below(4) > 0).map((folder, number) => `${folder}/${number}`);
  const shared = [...someFolders(2), ...files.filter(() => below(5) === 0)];
  const shares = Object.fromEntries(shared.map((path) => [path, pick(GRANTS)]));
  const links = Object.fromEntries(someFolders(4).map((path, number) => [path, `L${number}.folder`]));
  const { access, interrupt } = await startMovers({ files, shares, links });
  const before = await access();
  const from = pick(FOLDERS.slice(0, 3));
  const reach = [
    ...Object.entries(links),
    ...Object.entries(READERS).flatMap(([account, user]) =>
      shared.filter((path) => shares[path]!.includes(account)).map((path) => [path, user] as const),
    ),
  ];
  const isHidden = (file: string) =>
    reach.some(([path, who]) => file.startsWith(path) && !before.includes(`${who} ${file}`));
  const guarded = files.filter((file) => isHidden(file) || !file.startsWith(from));
  for (const rounds of [below(4), 30]) {
    const to = pick([...FOLDERS.filter((path) => !path.startsWith(from)), 'attic']) + pick(['', '/new', '/new']);
    for (let [round, isCut] = [0, true]; isCut && round < rounds; round++) {
      isCut = await interrupt(from, to, 1, ['conflict', 'not-found']);
      const gained = (await access()).filter((each) => !before.includes(each) && guarded.includes(each.split(' ')[1]!));
      expect(gained, JSON.stringify({ from, to, shares, links })).toEqual([]);
    }
  }
});
