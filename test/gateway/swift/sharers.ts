/** An account with a container to share, and users of every kind. */
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { HttpRequest } from '../../../src/gateway/object-http/exchange.ts';
import { type RequestHeaders, type Response, send } from './client.ts';
import { Users } from './users.ts';
import { newWorld, type WorldParts } from './world.ts';

export const BOX = 'demo/box';
export type User = 'anna' | 'carl' | 'bob' | 'bea' | 'eve' | 'anonymous';
export type Sharers = Awaited<ReturnType<typeof newSharers>>;

/** Each object has its own name as its content. */
export async function newSharers(names: readonly string[], parts: Partial<WorldParts> = {}) {
  const clock = new ManualClock();
  clock.advance(Date.UTC(2026, 0, 1));
  const users = new Users(clock);
  const tokens: Record<User, RequestHeaders> = {
    anna: await users.add('demo:anna', 'owner'),
    carl: await users.add('demo:carl', 'member'),
    bob: await users.add('other:bob', 'owner'),
    bea: await users.add('other:bea', 'member'),
    eve: await users.add('third:eve', 'owner'),
    anonymous: {},
  };
  const world = newWorld(clock, { authentication: users.authentication, ...parts });
  /** `line` is `METHOD PATH`, with the path after `/v1/AUTH_`. */
  const as = (user: User, line: string, headers: RequestHeaders = {}, body?: string): Promise<Response> => {
    const [method = '', path = ''] = line.split(' ');
    const content = body ?? (method === 'PUT' ? '' : undefined);
    return send(world.swift, { method, path, headers, ...(content !== undefined && { body: content }) }, tokens[user]);
  };
  const status = async (...request: Parameters<typeof as>) => (await as(...request)).status;
  const must = async (line: string, headers: RequestHeaders = {}, body?: string) => {
    const response = await as('anna', line, headers, body);
    if (response.status >= 300) throw new Error(`${line} failed with ${response.status}: ${response.body}`);
    return response;
  };
  /** Sends a request to a URL outside the accounts. */
  async function fetch(url: string, request: Partial<HttpRequest> = {}) {
    const origin = 'http://files.example';
    const sent = { method: 'GET', url: url.replace(origin, ''), origin, headers: {}, ...request };
    const { body = '', ...response } = await world.swift.handle(sent);
    let text = '';
    for await (const chunk of typeof body === 'string' ? [body] : body) text += Buffer.from(chunk);
    return { ...response, text };
  }
  await must(`PUT ${BOX}`, { 'x-container-meta-note': 'private' });
  for (const name of names) await must(`PUT ${BOX}/${name}`, {}, name);
  return {
    ...world,
    ...{ clock, users, tokens, as, status, must, fetch },
    share: (name: string, value: string) => must(`POST ${BOX}/${name}?update`, { 'x-object-sharing': value }),
    group: (name: string, members: string) => must('POST demo?update', { [`x-account-group-${name}`]: members }),
    async publish(name: string, value = 'True'): Promise<string> {
      await must(`POST ${BOX}/${name}?update`, { 'x-object-public': value });
      if (value.startsWith('folder'))
        return JSON.parse(String((await must(`GET ${BOX}?public&format=json&prefix=${name}`)).body))[0].x_object_public;
      return String((await must(`HEAD ${BOX}/${name}`)).headers['x-object-public']);
    },
    list: async (user: User, path: string) =>
      String((await as(user, `GET ${path}`)).body)
        .split('\n')
        .slice(0, -1),
    /** The keys of all records about sharing. */
    sharingKeys: () =>
      world.table.entries.map(({ key }) => String(Buffer.from(key))).filter((key) => /^[pwy]/.test(key)),
  };
}
