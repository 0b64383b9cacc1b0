/** The requests with which tenants manage keys, links, the trash, moves and downloads, and their hand-written parts. */
import assert from 'node:assert/strict';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { ArchiveNames } from '../../../src/gateway/swift/archives/names.ts';
import { parseFields } from '../../../src/gateway/swift/json-values.ts';
import { sealTicket, unsealTicket } from '../../../src/gateway/swift/tickets/ticket.ts';
import { readToken, signToken } from '../../../src/objects/auth/tokens.ts';
import { formatLink, parseLink } from '../../../src/objects/sharing/links.ts';
import type { Mutator } from '../mutator.ts';
import { type Call, NOW_MS, ORIGIN, openGateway, SECRET, send } from './gateway.ts';

const ACCOUNT = '/v1/AUTH_acme';
const BUCKET = `${ACCOUNT}/b`;
const TIME = '2026-01-30T12:00:00Z';
/** Node's limit for the request line and all headers. */
const MAX_HEAD_BYTES = 16_384;

const initial = openGateway();
const SETUP: Call[] = [
  ['PUT', BUCKET],
  ['POST', `${BUCKET}?trash=set&retention=86400`],
  ...['d/a', 'd/e/f', 'd/old'].map((name): Call => ['PUT', `${BUCKET}/${name}`]),
  ['DELETE', `${BUCKET}/d/old`],
  ['POST', `${BUCKET}/d?update`, { 'x-object-public': 'folder', 'x-object-sharing': 'read=other' }],
];
for (const call of SETUP) await send(initial.handler, call);
const [published] = JSON.parse((await send(initial.handler, ['GET', `${BUCKET}?public&format=json`])).body);
const LINK = published.x_object_public.slice(ORIGIN.length);
const { headers: stored } = await send(initial.handler, ['HEAD', `${BUCKET}/d/a`]);

type Sample = readonly [method: string, prefix: string, rest: string, headers?: Record<string, string>, body?: object];

/** A sign-in is left out, because scrypt would take most of the time. */
const SAMPLES: readonly Sample[] = [
  ['PUT', '/v1/', 'keys/k', { 'idempotency-key': SECRET }, { readOnly: true, bucket: 'b', expiresInSeconds: 60 }],
  ['POST', '/v1/', 'members/m/key', {}, {}],
  ['POST', '/v1/reset', '', {}, { confirm: 'acme', key: SECRET.slice(0, 48) }],
  ['POST', '/v1/people', '', {}, { names: ['acme', 'acme:u'] }],
  ['POST', '/v1/addresses', '', {}, { address: 'a@example.org' }],
  ['PUT', '/v1/', 'hidden-shares/0123456789abcdef'],
  ['POST', '/v1/tickets', '', {}, { account: 'acme', bucket: 'b', name: 'd/a', inline: true, versionId: null }],
  ['POST', '/v1/tickets', '', {}, { bucket: 'b', folder: 'd/', names: ['a', 'e/'] }],
  ['POST', BUCKET, '?trash=set&retention=60&confirm=true'],
  ['GET', BUCKET, '?trash=list&prefix=d/&shallow=true&cursor=YQ'],
  ['POST', BUCKET, `?trash=restore&prefix=d/&since=${TIME}&expose=true&cursor=YQ`],
  ['POST', BUCKET, `?trash=restore&name=d/old&at=${TIME}`],
  ['POST', BUCKET, '?trash=revert&name=d/a&from=d/old&version=2'],
  ['POST', BUCKET, '?move=trash', {}, { from: 'd', to: 'e/' }],
  ['POST', BUCKET, '?trash=empty&prefix=d&all-versions=true&horizon=9&cursor=YQ'],
  ['GET', ACCOUNT, '?usage&cursor=a'],
  ['GET', BUCKET, '?search=e&prefix=d/&marker=d/a&limit=1&times'],
  ['GET', BUCKET, '?times&prefix=d/&delimiter=/&limit=2'],
  ['POST', `${BUCKET}?move=check`, '', {}, { bucket: 'b', names: [['d/a', 'g/a']] }],
  ['POST', `${BUCKET}?shares=check`, '', {}, { action: 'copy', bucket: 'b', folder: 'g/', names: [['d/a', 'g/a']] }],
  ['POST', `${BUCKET}?shares=end`, '', {}, { path: 'h/' }],
  ['POST', `${BUCKET}?shares=revoke-ended`, '', {}, { path: 'h', read: ['other'], write: [], links: true }],
  ['POST', `${BUCKET}?move=begin`, '', {}, { bucket: 'b', from: 'd/', to: 'g/', expose: true }],
  ['POST', `${BUCKET}?move=finish`, '', {}, { bucket: 'b', from: 'h', to: 'g' }],
  ['MOVE', BUCKET, '/d/e/f', { destination: '/b/d/a', 'x-if-target-match': String(stored['etag']) }],
  ['PUT', BUCKET, '/d/a', { 'x-if-timestamp': String(stored['x-timestamp']) }],
  ['PUT', `${BUCKET}/large?multipart-manifest=put`, '', {}, [{ data: 'YQ==' }, { path: '/b/d/a', size_bytes: 0 }]],
  ['POST', BUCKET, '/d?update', { 'x-object-public': 'folder; expires-after=60', 'x-if-sharing': 'read=other' }],
  ['POST', ACCOUNT, '?update', { 'x-account-group-g': 'other:u', 'x-if-group': 'g=' }],
  ['GET', LINK, '/e/?marker=a&limit=1'],
  ['GET', LINK, '?format=json&marker=a&limit=1'],
  ['GET', LINK, '/e/f'],
];

const asReceived = (text: string) => Buffer.from(text).toString('latin1', 0, MAX_HEAD_BYTES);

export async function fuzzRequest(mutator: Mutator): Promise<void> {
  const [method, prefix, rest, sampleHeaders = {}, body] = mutator.pick(SAMPLES);
  const url = prefix + asReceived(mutator.text(rest, rest === '' ? 0 : 0.7)).replace(/[^!-~]/g, escape);
  const headers = Object.entries(sampleHeaders).map(([name, value]) => [
    name,
    asReceived(mutator.text(value, 0.5).replace(/\p{Cc}/gu, '')),
  ]);
  const { handler } = openGateway(initial.table.entries);
  const response = await send(handler, [method, url, Object.fromEntries(headers), body ? mutator.json(body) : '']);
  const uses: Call[] = ['public', 'shared', 'trash=list'].map((query) => ['GET', `${BUCKET}?${query}&format=json`]);
  if (url === '/v1/tickets') {
    const { url: download, form } = JSON.parse(response.body);
    uses.push([form ? 'POST' : 'GET', download.slice(ORIGIN.length), {}, String(new URLSearchParams(form))]);
  }
  for (const call of method === 'GET' ? [] : uses)
    await send(handler, call).catch((cause: unknown) => {
      throw new Error('the result of an accepted request is not usable', { cause });
    });
}

const refused = (what: string) => new ArchipelagoError('invalid-argument', `${what} is not valid`);

/** A ticket's nonce is random, so a seed repeats the positions of the damage, but not the bytes. */
export function fuzzToken(mutator: Mutator): void {
  const [name, expiresAtMs] = [mutator.text('name', 0.3), NOW_MS + 1];
  if (mutator.chance(0.2)) {
    const link = parseLink(mutator.text(`token.folder.${expiresAtMs}.moving`));
    if (link === null) throw refused('the link');
    assert.deepEqual(parseLink(formatLink(link)), link);
    assert.notEqual(new Date(link.expiresAtMs ?? 0).toJSON(), null);
    return;
  }
  const optional = { keyName: mutator.pick([name, undefined]), sessionId: mutator.pick([name, undefined]) };
  const claims = { account: 'acme', user: name, issuedAtMs: 1, expiresAtMs, keySign: 'sign', ...optional };
  const target = { folder: name, names: null, memoryBytes: 1 };
  const ticket = { token: 'token', expiresAtMs, account: 'acme', container: 'b', target };
  const damage = (text: string) => mutator.bytes(Buffer.from(text), 0.8).toString('latin1');
  const [issued, read] = mutator.chance(0.5)
    ? [claims, readToken(SECRET, damage(signToken(SECRET, claims)), NOW_MS)]
    : [ticket, unsealTicket(SECRET, damage(sealTicket(SECRET, 'acme', ticket)))];
  if (read === null) throw refused('the token');
  assert.deepEqual(read, issued);
}

const FILE_NAMES = ['a/b.txt', 'A/B.TXT', 'a/b (2).txt', 'a', '../x', 'a//con.txt', 'nul .', 'REPORT~1.TXT', 'x;1'];

export function fuzzArchiveNames(mutator: Mutator): void {
  const names = new Set(mutator.several(8, () => mutator.text(mutator.pick(FILE_NAMES), 0.5)));
  if ([...names].some((name) => name.length > 1024 || /[\0\p{Cs}]/u.test(name))) throw refused('an object name');
  const archive = new ArchiveNames();
  const paths = [...names].sort().map((name) => archive.pathOf(name, false).toLowerCase());
  for (const path of paths) {
    assert.equal(paths.filter((other) => `${other}/`.startsWith(`${path}/`)).length, 1, 'no file replaces another');
    for (const segment of path.split('/')) {
      assert.doesNotMatch(segment, /^$|[. ]$|[\\:\p{Cc}\p{Cs}]|^(con|nul)(\.|$)/u);
      assert(Buffer.byteLength(segment) <= 255);
    }
  }
}

/** Each `_` can become enough white space to end a part of an array. */
const HASHMAP = String.raw`{"bytes":9,"hashes":["a"_,"],\"\\",[1,{"b":[2]}]_,3],"empty":[],"c":{"d":[4,5]}}`;

export async function fuzzHashmap(mutator: Mutator): Promise<void> {
  let gaps = mutator.chance(0.1) ? 3 : 0;
  const text = mutator.text(HASHMAP).slice(0, 1000);
  const json = Buffer.from(text.replace(/(?<![_o])_(?!_)/g, () => ' '.repeat(gaps-- > 0 ? 256 << 10 : 0)));
  const [expected, parsed] = await Promise.allSettled([
    (async () => JSON.parse(json.toString()))(),
    parseFields(json, { core: {} } as never),
  ]);
  assert.equal(parsed.status, expected.status);
  if (expected.status === 'rejected') throw refused('the JSON');
  if (text.startsWith('{')) assert.deepEqual(parsed, expected);
}
