/** A bucket with shares, and what outsiders can read of it. The content of each object is its first path. */
import { expect, vi } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { parseLocation } from '../../src/object-client/location.ts';
import { copyObjects } from '../../src/object-client/objects/change.ts';
import { withSession } from '../../src/object-client/session.ts';
import { activeLink } from '../../src/objects/sharing/links.ts';
import { type RequestHeaders, send } from '../gateway/swift/client.ts';
import type { WorldParts } from '../gateway/swift/world.ts';
import { startGateway } from './support.ts';

const ALL = { prefix: '', marker: '', limit: 100, delimiter: '', endMarker: '', reverse: false };
const BUCKETS = ['box', 'attic'];

/** Paths begin with their bucket. A share has the syntax of its header, and a link its stored form. */
export interface Layout {
  readonly files: readonly string[];
  readonly shares: Readonly<Record<string, string>>;
  readonly links?: Readonly<Record<string, string>>;
}

function keyOf(path: string) {
  const [container = '', ...name] = path.split('/');
  return { account: 'demo', container, name: name.join('/') };
}

export async function startMovers({ files, shares, links = {} }: Layout, parts: Partial<WorldParts> = {}) {
  const gateway = await startGateway(parts);
  const { index, request, users, swift } = gateway;
  const readers = { bob: await users.add('other:bob', 'owner'), eve: await users.add('third:eve', 'owner') };
  const must = async (method: string, path: string, headers: RequestHeaders = {}, body?: string) =>
    expect((await request(method, path, body, headers)).status).toBeLessThan(300);
  const share = (path: string, value: string) => must('POST', `${path}?update`, { 'x-object-sharing': value });
  const put = (path: string) => must('PUT', path, {}, path);
  for (const bucket of BUCKETS) await must('PUT', bucket);
  for (const path of files) await put(path);
  for (const [path, value] of Object.entries(shares)) await share(path, value);
  for (const [path, link] of Object.entries(links))
    expect(await index.changeSharing({ ...keyOf(path), link, conditions: {} })).toBeNull();
  const inBuckets = async <Row>(list: (container: string) => Promise<Row[]>) =>
    (await Promise.all(BUCKETS.map(list))).flat();
  const paths = () =>
    inBuckets(async (container) =>
      (await index.objects({ account: 'demo', container, query: ALL })).names.map((name) => `${container}/${name}`),
    );
  const notices: string[] = [];
  const mv = (from: string, to: string, { login = gateway.sessionOf(), exposes = false } = {}) =>
    withSession(login, (session) =>
      copyObjects(session, parseLocation(`object:/demo/${from}`), parseLocation(`object:/demo/${to}`), {
        isMove: true,
        exposes,
        onNotice: (notice) => notices.push(notice),
      }),
    );
  return {
    ...gateway,
    ...{ must, share, put, paths, mv, notices, readers },
    /** Returns false if the move needs no more than this number of steps. */
    async interrupt(from: string, to: string, steps: number, refusals: readonly string[] = []): Promise<boolean> {
      const run = index.steps.run.bind(index.steps);
      let left = steps;
      const failing = vi
        .spyOn(index.steps, 'run')
        .mockImplementation((...call) =>
          left-- > 0 ? run(...call) : Promise.reject(new ArchipelagoError('io-error', 'cut')),
        );
      await mv(from, to).catch((error) => expect(['io-error', ...refusals]).toContain(error.code));
      failing.mockRestore();
      return left < 0;
    },
    /** Returns `READER CONTENT` for each user and link that reaches an object. */
    async access(): Promise<string[]> {
      const found: string[] = [];
      for (const path of await paths()) {
        const content = (await request('GET', path)).body;
        for (const [user, token] of Object.entries(readers))
          if ((await send(swift, { method: 'HEAD', path: `demo/${path}` }, token)).status === 200)
            found.push(`${user} ${content}`);
        const { link, folderLinks = [] } = (await index.lookShared({ ...keyOf(path), reader: null })).sharing!;
        for (const each of [link, ...folderLinks].filter(Boolean)) {
          const linked = await index.findLink({ token: activeLink(each, 0)!.token });
          if (path.startsWith(`${linked?.container}/${linked?.name}`)) found.push(`${each} ${content}`);
        }
      }
      return found.sort();
    },
    async shares(): Promise<Record<string, string>> {
      const entries = await inBuckets(async (bucket) => {
        const rows: Record<string, string>[] = JSON.parse(
          String((await request('GET', `${bucket}?shared&format=json`)).body),
        );
        return rows.map((row) => [`${bucket}/${row.name}`, row.x_object_sharing ?? 'link']);
      });
      return Object.fromEntries(entries);
    },
  };
}

/** Bob and a link reach `notes`. Only Eve reads `notes/private`, and no outsider `notes/diary`. */
export const NOTES = {
  files: ['box/notes/plan', 'box/notes/diary', 'box/notes/private/pay', 'box/notes/private/old/pay', 'attic/open/x'],
  shares: {
    'box/notes': 'read=other',
    'box/notes/diary': 'read=demo:anna',
    'box/notes/private/': 'read=third',
    'attic/open': 'read=other',
  },
  links: { 'box/notes/': 'N.folder.99999999999999', 'box/notes/plan': 'P.99999999999999' },
} satisfies Layout;
