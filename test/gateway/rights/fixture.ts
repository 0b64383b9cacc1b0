/**
 * The state that each request of the rights matrix starts from. Every stored value is recognizable in a response.
 *
 *     bucket   the objects below `d/`, and every configuration. The policy under test applies
 *     empty    no objects. The policy under test applies
 *     drop     no policy; every client reads, and every user writes
 */
import { createHmac, createSecretKey, hash } from 'node:crypto';
import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { SSO_KEY } from '../../../src/base/index.ts';
import { eitherProtocol } from '../../../src/gateway/object-http/exchange.ts';
import { S3 } from '../../../src/gateway/s3/s3.ts';
import { TicketDownloads } from '../../../src/gateway/swift/tickets/downloads.ts';
import type { TableEntry } from '../../../src/mapper/index.ts';
import { s3KeysOf } from '../../../src/objects/auth/access-keys.ts';
import type { CredentialService } from '../../../src/objects/auth/credential-service.ts';
import { findKey } from '../../../src/objects/auth/user-keys.ts';
import type { KeyRestriction } from '../../../src/objects/core/identity.ts';
import { openEncryptedMemoryStore } from '../../support/encrypted-store.ts';
import type { RequestHeaders } from '../swift/client.ts';
import { Users } from '../swift/users.ts';
import { newWorld, type World } from '../swift/world.ts';
import { addProject, keystoneTokens } from './keystone.ts';
import { SIGN_ON_PREFIX, SignOnSite } from './sign-on.ts';

export const SWIFT = '/v1/AUTH_demo';
export const URL_KEY = 'account-key';
/** Large enough for the hash index. */
export const BLOCK = 'current-content.'.repeat(4096);
const STAMP = '20260101T000000Z';
export const USERS = { anna: 'demo:anna', carl: 'demo:carl', bob: 'other:bob', root: 'staff:root' };
const ROLES = { anna: 'owner', carl: 'member', bob: 'owner', root: 'operator' } as const;

export type User = keyof typeof USERS;
/** A user has the default key. `named` is the key of `addKey`, or the token of `signIn` or `useKeystone`. */
export type Caller = User | 'named' | 'anonymous';

/** The method with the URL, the headers and the body. */
export type Call = readonly [line: string, headers?: RequestHeaders, body?: string];

/** Returns nested elements, as in `xml('A/B', 'text')`. */
export const xml = (path: string, ...content: string[]): string =>
  path.split('/').reduceRight((inner, name) => `<${name}>${inner}</${name}>`, content.join(''));

export const tagging = (value: string) => xml('Tagging/TagSet/Tag', xml('Key', 'k'), xml('Value', value));
export const cors = (origin: string) =>
  xml('CORSConfiguration/CORSRule', xml('AllowedOrigin', origin), xml('AllowedMethod', 'GET'));
export const lifecycle = (prefix: string) =>
  xml(
    'LifecycleConfiguration/Rule',
    xml('Status', 'Enabled'),
    xml('Filter/Prefix', prefix),
    xml('Expiration/Days', '9'),
  );
export const hashmap = (block: string) => JSON.stringify({ bytes: block.length, hashes: [hash('sha256', block)] });
export const RETAINED = {
  'x-amz-object-lock-mode': 'GOVERNANCE',
  'x-amz-object-lock-retain-until-date': '2030-01-01T00:00:00Z',
};
export const HELD = { 'x-amz-object-lock-legal-hold': 'ON' };

export const formField = ([name, value]: readonly [string, string]): string =>
  `--b\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n`;

export const isSwift = (url: string): boolean => /^\/(v1|auth|info|healthcheck)/.test(url);

/** The gateway only passes the results on. */
function recordingService(calls: string[]): CredentialService {
  const record = async (kind: string, name: string, account: string) => {
    calls.push(`${kind} ${name} ${account}`);
    return {} as never;
  };
  return {
    change: ({ by, change }) => record(change.kind, change.name, by.account),
    reset: ({ name, account }) => record('reset', name, account),
    signOut: ({ by }) => record('signOut', by.user, by.account),
    findLinkedUser: ({ person }) => record('findLinkedUser', person.subject, '*'),
    members: (account) => record('members', '*', account),
    people: {
      labels: async () => ({}),
      findAddress: ({ by, address }) => record('findAddress', address, by.account),
      checkGrantees: async () => null,
      hiddenShares: async ({ by, change }) => (change === null ? [] : record('hideShare', change.shareId, by.account)),
    },
  };
}

export class Fixture {
  /** The values of the placeholders in a call, such as `{old}`. */
  private readonly ids: Record<string, string> = {};
  readonly clock = new ManualClock();
  readonly users = new Users(this.clock, (users) => keystoneTokens(users, this.clock));
  private readonly signOn = new SignOnSite(this.users, this.clock, () => this.world.swift);
  /** Only an encrypted store has all routes. */
  private readonly blockStore = openEncryptedMemoryStore();
  private readonly tokens: Partial<Record<Caller, RequestHeaders>> = {};
  private readonly signatures = new Map<string, RequestHeaders>();
  private readonly s3Keys: Partial<Record<Caller, ReturnType<Users['s3Keys']>>> = {};
  /** The calls that have passed the gateway. The registry's second check must not hide a mistake in the first. */
  readonly credentialCalls: string[] = [];
  world!: World;
  private handler!: ReturnType<typeof eitherProtocol>;

  /** A versioned bucket also has object lock. */
  static async create(isVersioned: boolean): Promise<Fixture> {
    const fixture = new Fixture();
    fixture.clock.advance(Date.UTC(2026, 0, 1));
    for (const user of ['anna', 'carl', 'bob', 'root'] as const) {
      fixture.tokens[user] = await fixture.users.add(USERS[user], ROLES[user]);
      fixture.s3Keys[user] = fixture.users.s3Keys(USERS[user]);
    }
    fixture.restore([]);
    await fixture.fill(isVersioned);
    return fixture;
  }

  restore(entries: readonly TableEntry[]): void {
    if (this.world?.table.entries === entries) return;
    const { blockStore, users } = this;
    const table = new SortedTable(entries);
    const credentialService = recordingService(this.credentialCalls);
    this.world = newWorld(this.clock, { authentication: users.authentication, blockStore, table, credentialService });
    this.handler = eitherProtocol(
      new TicketDownloads(this.world.core),
      eitherProtocol(new S3(this.world.core, { domain: null }), this.world.swift),
    );
  }

  async addKey(user: User, restriction: Partial<KeyRestriction>): Promise<void> {
    const { token, s3 } = await this.users.addKey(USERS[user], 'named', restriction);
    this.tokens.named = token;
    this.s3Keys.named = { accessKeyId: s3.accessKey, secretAccessKey: s3.secretKey };
  }

  /** Single sign-on has no S3 keys. The fixture derives them as for a key, and the gateway must refuse them. */
  async signIn(user: User): Promise<void> {
    this.tokens.named = { 'x-auth-token': await this.signOn.signIn(USERS[user]) };
    const [account = '', name = ''] = USERS[user].split(':');
    const record = (await this.users.user(account, name))!.user;
    const { accessKey, secretKey } = s3KeysOf(this.users.s3Secret, record, findKey(record, SSO_KEY));
    this.s3Keys.named = { accessKeyId: accessKey, secretAccessKey: secretKey };
  }

  /** A Keystone token has no S3 keys either. The fixture tries it as the secret key. */
  useKeystone(account: string, isReadOnly: boolean): void {
    const token = addProject(this.users, account, isReadOnly);
    this.tokens.named = { 'x-auth-token': token };
    this.s3Keys.named = { accessKeyId: `${account}~keystone`, secretAccessKey: token };
  }

  async setPolicy(statements: readonly object[] | null): Promise<void> {
    const text = statements && JSON.stringify({ Statement: statements });
    for (const container of ['bucket', 'empty'])
      await this.world.objects.changeConfiguration({ account: 'demo', container, kind: 'policy', text });
  }

  async send(caller: Caller, [line, given = {}, template = '']: Call) {
    if (template === '{stranger}') this.ids['stranger'] = await this.signOn.visit('stranger');
    const expand = (text: string) => text.replace(/\{(\w+)\}/g, (_, name) => this.ids[name]!);
    const [method = '', url = ''] = expand(line).split(' ');
    const content = Buffer.from(template.startsWith('--b') ? this.signForm(caller, template) : expand(template));
    const own = Object.fromEntries(Object.entries(given).map(([name, value]) => [name, expand(value)]));
    const credentials = isSwift(url) ? this.tokens[caller] : this.sign(caller, method, url, own);
    const headers = { ...own, ...credentials, 'content-length': String(content.byteLength) };
    async function* body() {
      if (content.byteLength > 0) yield content;
    }
    const origin = 'http://gateway.test';
    let response = await (url.startsWith(SIGN_ON_PREFIX) ? this.signOn : this.handler).handle({
      method,
      url,
      origin,
      headers,
      body: body(),
    });
    // The effect of a ticket is that of its download.
    if (url === '/v1/tickets' && response.status === 201) {
      const { pathname } = new URL(JSON.parse(String(response.body)).url);
      response = await this.handler.handle({ method: 'GET', url: pathname, origin, headers: {} });
    }
    let text = typeof response.body === 'string' ? response.body : '';
    if (typeof response.body === 'object') for await (const chunk of response.body) text += Buffer.from(chunk);
    return { status: response.status, headers: response.headers, text };
  }

  /** Sends a request of the owner that must succeed. */
  async must(...call: Call) {
    const response = await this.send('anna', call);
    if (response.status >= 300) throw new Error(`${call[0]}: ${response.status} ${response.text}`);
    return response;
  }

  async linkOf(path: string): Promise<string> {
    return String((await this.must(`HEAD ${path}`)).headers['x-object-public']).slice(-40);
  }

  /** The SDK's signer would take most of the test's time. The clock is fixed, so a signature stays valid. */
  private sign(caller: Caller, method: string, url: string, own: RequestHeaders): RequestHeaders {
    if (caller === 'anonymous') return {};
    const id = JSON.stringify([caller, method, url, own]);
    if (this.signatures.has(id)) return this.signatures.get(id)!;
    const { accessKeyId, secretAccessKey } = this.s3Keys[caller]!;
    const { pathname, searchParams } = new URL(url, 'http://gateway.test');
    searchParams.sort();
    const added = { host: 'gateway.test', 'x-amz-date': STAMP, 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' };
    const all: RequestHeaders = { ...own, ...added };
    const names = Object.keys(all).sort();
    const lines = names.map((name) => `${name}:${all[name]}`);
    const canonical = [method, pathname, searchParams, ...lines, '', names.join(';'), 'UNSIGNED-PAYLOAD'].join('\n');
    const scope = `${STAMP.slice(0, 8)}/us-east-1/s3/aws4_request`;
    const signature = [...scope.split('/'), `AWS4-HMAC-SHA256\n${STAMP}\n${scope}\n${hash('sha256', canonical)}`]
      .reduce(
        (key, part) => createHmac('sha256', createSecretKey(key)).update(part).digest(),
        Buffer.from(`AWS4${secretAccessKey}`),
      )
      .toString('hex');
    const fields = `Credential=${accessKeyId}/${scope}, SignedHeaders=${names.join(';')}, Signature=${signature}`;
    this.signatures.set(id, { ...added, authorization: `AWS4-HMAC-SHA256 ${fields}` });
    return this.signatures.get(id)!;
  }

  private signForm(caller: Caller, form: string): string {
    if (caller === 'anonymous') return form;
    const { accessKeyId, secretAccessKey } = this.s3Keys[caller]!;
    const names = ['key', 'acl', 'tagging'].filter((name) => form.includes(`name="${name}"`));
    const conditions = ['bucket', ...names].map((name) => ['starts-with', `$${name}`, '']);
    const policy = btoa(JSON.stringify({ expiration: '2026-01-02T00:00:00Z', conditions }));
    const signature = createHmac('sha1', secretAccessKey).update(policy).digest('base64');
    return Object.entries({ AWSAccessKeyId: accessKeyId, policy, signature }).map(formField).join('') + form;
  }

  private async fill(isVersioned: boolean): Promise<void> {
    const put = async (name: string, headers: RequestHeaders, body: string) =>
      String((await this.must(`PUT /bucket/d/${name}`, headers, body)).headers['x-amz-version-id']);
    const described = (age: string) => ({ 'x-amz-meta-note': `${age}-content`, 'x-amz-tagging': `k=${age}-tag` });
    await this.must('PUT /bucket', { 'x-amz-bucket-object-lock-enabled': String(isVersioned) });
    await this.must('PUT /empty');
    await this.must(`POST ${SWIFT}`, {
      'x-account-meta-temp-url-key': URL_KEY,
      'x-account-group-staff': 'group-member',
    });
    await this.must(`POST ${SWIFT}/bucket`, {
      'x-container-read': 'named-reader',
      'x-container-meta-temp-url-key': 'bucket-key',
    });
    await this.must(`PUT ${SWIFT}/drop`, { 'x-container-read': '.r:*,.rlistings', 'x-container-write': '*:*' });
    await this.must('PUT /drop/plain', {}, 'free');
    await this.must('PUT /drop/tagged', { 'x-amz-tagging': 'k=free' }, 'free');
    await this.must(`PUT ${SWIFT}/drop/expiring`, { 'x-delete-after': '9' }, 'free');
    await this.must('PUT /bucket?tagging', {}, tagging('bucket-tag'));
    await this.must('PUT /bucket?cors', {}, cors('https://app.test'));
    await this.must('PUT /bucket?lifecycle', {}, lifecycle('tmp/'));
    this.ids['old'] = await put('key', described('old'), 'old-content');
    this.ids['current'] = await put('key', described('current'), 'current-content');
    if (isVersioned) this.ids['retained'] = await put('retained', RETAINED, 'current-content');
    if (isVersioned) await put('held', HELD, 'current-content');
    await put('trashed', {}, 'free');
    await this.must(`DELETE ${SWIFT}/bucket/d/trashed`, { 'x-deletion-id': 'tidying' });
    await put('block', {}, BLOCK);
    await put('public', { 'x-amz-acl': 'public-read' }, 'free');
    for (const name of ['part', 'listed-name']) await put(name, {}, 'current-content');
    for (const folder of ['bucket/d', 'drop']) {
      await this.must(`PUT ${SWIFT}/${folder}/dynamic`, { 'x-object-manifest': 'bucket/d/part' });
      await this.must(`PUT ${SWIFT}/${folder}/static?multipart-manifest=put`, {}, '[{"path":"bucket/d/part"}]');
    }
    const linked = `${SWIFT}/bucket/d/listed-name`;
    await this.must(`POST ${linked}?update`, { 'x-object-public': 'true' });
    this.ids['link'] = await this.linkOf(linked);
    await put('linked/listed-name', {}, 'current-content');
    await put('linked/', {}, '');
    await this.must(`POST ${SWIFT}/bucket/d/linked/?update`, { 'x-object-public': 'folder' });
    this.ids['folder'] = await this.linkOf(`${SWIFT}/bucket/d/linked/`);
    await this.must(`POST ${SWIFT}/bucket/d/shared/?update`, { 'x-object-sharing': 'read=third' });
    await this.must(`POST ${SWIFT}/bucket?move=begin`, {}, '{"from":"d/shared","to":"d/begun"}');
    this.ids['upload'] = /<UploadId>(\w+)/.exec((await this.must('POST /bucket/d/new?uploads')).text)![1]!;
    await this.must('PUT /bucket/d/new?uploadId={upload}&partNumber=1', {}, 'part');
    // Every user may abort an upload by hashmap of their own, so this one belongs to none of the callers.
    const token = await this.users.add('demo:dora', 'owner');
    await this.send('anonymous', [`PUT ${SWIFT}/bucket/d/pending?hashmap`, token, hashmap('pending')]);
  }
}
