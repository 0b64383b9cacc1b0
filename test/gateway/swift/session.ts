/** The account `demo` with its container `box`, and short ways to send requests to it. */
import { expect } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { type RequestHeaders, send } from './client.ts';
import { Users } from './users.ts';
import { newWorld, type WorldParts } from './world.ts';

export type Session = Awaited<ReturnType<typeof newSession>>;

export interface VersionRow {
  readonly name: string;
  readonly version_id: string;
  readonly is_latest: boolean;
  readonly bytes: number;
  readonly subdir?: string;
}

export async function newSession(box: RequestHeaders = {}, parts: Partial<WorldParts> = {}) {
  const clock = new ManualClock();
  clock.advance(Date.UTC(2026, 0, 1));
  const users = new Users(clock);
  const world = newWorld(clock, { authentication: users.authentication, ...parts });
  /** `path` follows the account. */
  const clientWith =
    (credentials: RequestHeaders) =>
    (method: string, path: string, headers: RequestHeaders = {}, body: string | Uint8Array = '') =>
      send(world.swift, { method, path: `demo${path}`, headers, body }, credentials);
  const owner = clientWith(await users.add('demo:anna', 'owner'));
  expect((await owner('PUT', '/box', box)).status).toBe(201);
  return {
    ...world,
    clock,
    owner,
    operator: clientWith(await users.add('ops:root', 'operator')),
    other: clientWith(await users.add('other:bob', 'owner')),
    anonymous: clientWith({}),
    /** Uploads to `box`, and returns the version number. */
    async put(name: string, body: string | Uint8Array, headers: RequestHeaders = {}): Promise<string> {
      const response = await owner('PUT', `/box/${name}`, headers, body);
      expect(response.status).toBe(201);
      return String(response.headers['x-object-version']);
    },
    /** Returns the content of an object in `box`, or the status. */
    async read(name: string): Promise<string | number> {
      const { status, body } = await owner('GET', `/box/${name}`);
      return status === 200 ? String(body) : status;
    },
    versions: async (query = ''): Promise<VersionRow[]> =>
      JSON.parse(String((await owner('GET', `/box?versions${query}`)).body)),
    /** The letters of the keys in the object index, one for each entry. */
    keyLetters: () => world.table.entries.map(({ key }) => String.fromCharCode(key[0]!)).join(''),
  };
}
