/** One node in this process, with the real registry and object index, and the accounts that a sequence starts with. */
import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { type Generation, silentLog } from '../../../src/base/index.ts';
import type { HttpRequest } from '../../../src/gateway/object-http/exchange.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import type { TableEntry } from '../../../src/mapper/index.ts';
import { type AccountCluster, newAccountCluster } from '../../services/accounts/account-cluster.ts';
import { newWorld } from '../swift/world.ts';
import { Gateway, type Login, must } from './gateway.ts';
import { BARE, BOX, INBOX } from './paths.ts';
import { ADMIN, isMember, USERS } from './steps.ts';

const STEP_MS = 60_000;
export const SECOND_ADMIN = 'lab:ben';

export class Site {
  readonly cluster: AccountCluster;
  /** The users that exist. */
  readonly logins = new Map<string, Login>();
  /** The temporary URL keys that have ever been set, with their paths. Each is a reader. */
  readonly urlKeys = new Map<string, string>();
  readonly gateway: Gateway;
  private server: ReturnType<typeof startObjectServer> | undefined;

  private constructor(cluster: AccountCluster) {
    this.cluster = cluster;
    this.gateway = new Gateway(cluster, this.logins);
  }

  static async start(): Promise<Site> {
    const site = new Site(await newAccountCluster());
    const { gateway } = site;
    for (const user of [ADMIN, SECOND_ADMIN, ...USERS]) await site.addUser(user);
    for (const bucket of [BOX, BARE]) await must(gateway.s3(ADMIN, 'PUT', bucket));
    await must(gateway.swift(ADMIN, 'POST', `${BOX}?trash=set&retention=2592000`));
    await must(gateway.s3('partner:admin', 'PUT', INBOX));
    await must(
      gateway.swift('partner:admin', 'POST', INBOX, { 'x-container-read': ADMIN, 'x-container-write': ADMIN }),
    );
    return site;
  }

  async addUser(name: string): Promise<void> {
    const [account = '', user = ''] = name.split(':');
    const body = { account, user, operator: false, member: isMember(name), key: null, reuse: false };
    await this.logIn(name, await this.cluster.finish(this.cluster.admin.request('addUser', { body })));
  }

  async logIn(user: string, { key, s3 }: Omit<Login, 'token'>): Promise<void> {
    const { headers } = await must(this.gateway.send('GET', '/auth/v1.0', { 'x-auth-user': user, 'x-auth-key': key }));
    this.logins.set(user, { key, s3, token: String(headers['x-auth-token']) });
  }

  /** A reset ends the keys of all users. The member gets a new one, because a user without a key cannot be judged. */
  async logInAfterReset(admin: Omit<Login, 'token'>): Promise<void> {
    await this.logIn(ADMIN, admin);
    if (!this.logins.has('lab:carl')) return;
    const change = this.cluster.admin.request('changeKey', { account: 'lab', user: 'carl', body: { key: null } });
    await this.logIn('lab:carl', await this.cluster.finish(change));
  }

  /** Each step has its own minute, which is longer than any cache lasts. */
  advanceTo(id: number): void {
    const { clock } = this.cluster;
    clock.advance(id * STEP_MS - clock.nowMs());
  }

  timeBefore(id: number): string {
    return new Date(this.cluster.clock.wallOffsetMs + id * STEP_MS - 1000).toISOString();
  }

  /** Returns a gateway on a copy of the index, for writes that must not affect the sequence. */
  fork(entries: readonly TableEntry[]): Gateway {
    const { clock, authentication, core, blockStore, files } = this.cluster;
    const names = { take: () => files('openGeneration', {}) as Promise<Generation>, release: () => undefined };
    const parts = { authentication, credentialService: core.credentialService, blockStore, names };
    return new Gateway(newWorld(clock, { ...parts, table: new SortedTable(entries) }), this.logins);
  }

  /** Returns what the CLI needs to connect as this user. */
  async environmentOf(user: string) {
    const { handler } = this.gateway;
    // These routes wait until cached keys have expired.
    const handle = (request: HttpRequest) =>
      /^\/v1\/(reset|members)/.test(request.url)
        ? this.cluster.finish(handler.handle(request))
        : handler.handle(request);
    const options = { host: '127.0.0.1', port: 0, tls: null, handler: { ...handler, handle }, log: silentLog };
    this.server ??= startObjectServer(options);
    const key = this.logins.get(user)?.key ?? 'removed';
    return { ST_AUTH: `http://127.0.0.1:${(await this.server).port}/auth/v1.0`, ST_USER: user, ST_KEY: key };
  }

  async close(): Promise<void> {
    await (await this.server)?.close();
  }
}
