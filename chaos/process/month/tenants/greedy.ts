/**
 * A tenant that sends more requests at once than its share allows, uploads beyond its quota, and ignores refusals. The
 * other tenants and the guests may see no error because of it.
 */
import { type ErrorCode, forEachBounded } from '../../../../src/base/index.ts';
import { gatewayOrigins, requestObject } from '../../file-service.ts';
import { stampedBytes } from '../../lifecycle/content.ts';
import { isExplained, poll } from '../commands.ts';
import type { FleetContext } from '../guests/fleet.ts';
import { trashOf } from './self-service.ts';
import { actAs, authenticate, createUser, requestToken, SPACE_CACHE_MS, type User } from './user.ts';

const ACCOUNT = 'greedy';
const BUCKET = 'hoard';
/** All go to one gateway, whose window for an account's changes is 32. */
const CONNECTIONS = 64;
const UPLOADS = 256;
const OBJECT_BYTES = 2048;
const QUOTA_BYTES = 100 * OBJECT_BYTES;
const RETENTION_SECONDS = 10;
const REQUEST_MS = 120_000;
const STATUS = { listed: 200, created: 201, deleted: 204, overQuota: 413 };
const ERRORS: Partial<Record<string, ErrorCode>> = {
  refused: 'unavailable',
  unknown: 'unavailable',
  503: 'unavailable',
  507: 'no-space',
};

const contentOf = (name: string) => Buffer.from(stampedBytes({ offset: 0, length: OBJECT_BYTES }, Number(name)));

export class GreedyTenant {
  private readonly month: FleetContext;
  private readonly user: User;
  private readonly token: string;
  /** The day's uploads with a known outcome: true if acknowledged, and false if refused. */
  private readonly outcomes = new Map<string, boolean>();

  private constructor(month: FleetContext, user: User, token: string) {
    this.month = month;
    this.user = user;
    this.token = token;
  }

  static async create(month: FleetContext): Promise<GreedyTenant> {
    const user = await createUser(month.cluster, ACCOUNT);
    await month.request('setQuota', { account: ACCOUNT, body: { bytes: QUOTA_BYTES } });
    await actAs(user, month, async (session) => {
      await session.send({ method: 'PUT', resource: [ACCOUNT, BUCKET] });
      await trashOf(session, BUCKET).setRetention(RETENTION_SECONDS, true);
    });
    return new GreedyTenant(month, user, await requestToken(user, gatewayOrigins(month.cluster)[0]!));
  }

  /** Uses the same gateway as the other tenants. */
  flood(): Promise<void> {
    const { count } = this.month;
    return forEachBounded(Array(UPLOADS).keys(), CONNECTIONS, async () => {
      const name = String(count('stamps'));
      const status = await this.send('PUT', `/${name}`, [STATUS.created, STATUS.overQuota], contentOf(name));
      if (status !== null) {
        this.outcomes.set(name, status === STATUS.created);
        count(status === STATUS.created ? 'greedyUploads' : 'greedyRefusals');
      }
      await this.send('GET', '?format=json', [STATUS.listed]);
    });
  }

  /** Checks the quota and the day's objects, and deletes those. Yesterday's must have expired from the trash. */
  async audit(): Promise<void> {
    const { month, user, outcomes } = this;
    const report = (problem: string) => month.violation('tenants', `the greedy tenant ${problem}`);
    const get = await authenticate(user, gatewayOrigins(month.cluster)[0]!);
    const names = String((await get(ACCOUNT, BUCKET)).body)
      .split('\n')
      .filter(Boolean);
    for (const [name, isStored] of outcomes)
      if (names.includes(name) !== isStored)
        report(`${isStored ? 'lacks the acknowledged' : 'has the refused'} ${name}`);
    outcomes.clear();
    await actAs(user, month, async (session) => {
      const { usedBytes } = await poll(
        () => trashOf(session, BUCKET).status(),
        ({ trashBytes }) => trashBytes === 0,
      );
      if (usedBytes > QUOTA_BYTES || usedBytes !== names.length * OBJECT_BYTES)
        report(`is charged ${usedBytes} bytes for ${names.length} objects`);
    });
    await forEachBounded(names, 8, async (name) => {
      if (!(await get(ACCOUNT, `${BUCKET}/${name}`)).body.equals(contentOf(name)))
        report(`reads wrong data in ${name}`);
      await this.send('DELETE', `/${name}`, [STATUS.deleted]);
    });
  }

  /** Returns an expected status, or null if the outcome is unknown. */
  private async send(method: string, path: string, expected: readonly number[], body?: Buffer): Promise<number | null> {
    const { cluster, day, faults, violation } = this.month;
    const storageUrls = gatewayOrigins(cluster).map((origin) => `${origin}/v1/AUTH_${ACCOUNT}`);
    const sinceMs = performance.now() - SPACE_CACHE_MS;
    const request = { method, timeoutMs: REQUEST_MS, ...(body && { body }) };
    const response = await requestObject({ storageUrls, token: this.token }, day % 3, BUCKET + path, request);
    const outcome = typeof response === 'string' ? response : response.status;
    if (typeof outcome === 'number' && expected.includes(outcome)) return outcome;
    const code = ERRORS[outcome];
    if (code === undefined || !isExplained(faults, sinceMs, code))
      violation('tenants', `the greedy tenant's ${method} ${BUCKET}${path} has the outcome ${outcome}`);
    return null;
  }
}
