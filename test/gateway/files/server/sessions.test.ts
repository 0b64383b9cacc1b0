import { expect, it } from 'vitest';
import { DAY_MS, silentLog } from '../../../../src/base/index.ts';
import { Authentication } from '../../../../src/objects/index.ts';
import { propose } from '../../../../src/registry/index.ts';
import { ObjectChild } from '../../../../src/services/object-gateway/child.ts';
import { startListeners } from './listeners.ts';

it('signs in with a restricted key, keeps its limits, and ends with it', async () => {
  const { call, anna, finish, swift } = await startListeners();
  const { key } = (await (await call('PUT', '/v1/keys/reader', anna, { readOnly: true })).json()) as { key: string };
  const signIn = (body: unknown) => call('POST', '/v1/session', {}, body);
  expect((await signIn({ user: 'demo:anna', key: 'wrong' })).status).toBe(401);
  expect((await signIn([1])).status).toBe(400);
  const { token } = (await (await signIn({ user: 'demo:anna', key })).json()) as { token: string };
  const statusOf = async (method: string) => (await call(method, '/v1/AUTH_demo/b', { 'x-auth-token': token })).status;
  expect([await statusOf('GET'), await statusOf('DELETE')]).toEqual([204, 403]);
  await finish(swift.handle({ method: 'DELETE', url: '/v1/keys/reader', origin: '', headers: anna }));
  expect(await statusOf('GET')).toBe(401);
});

it('ends one session at every gateway before it responds', async () => {
  const { session, signOut, authentication, clock, anna } = await startListeners();
  const other = new Authentication(authentication.users, clock);
  const sessions = [await session(), await session(), anna];
  const areValid = () =>
    Promise.all(sessions.map(async (each) => (await other.identify(each['x-auth-token'])) !== null));
  expect(await areValid()).toEqual([true, true, true]);
  expect(await signOut(sessions[0]!)).toBe(204);
  expect(await areValid()).toEqual([false, true, true]);
  expect([await signOut(sessions[0]!), await signOut(anna)]).toEqual([401, 400]);
});

it('bounds the record, revives no session, and spares those of other keys', async () => {
  const { session, signOut, call, registry, clock, authentication } = await startListeners();
  await call('PUT', '/v1/keys/app');
  const [kept, ended] = [await session(), await session()];
  await signOut(ended);
  const flood: (typeof kept)[] = [];
  for (; flood.length < 50; clock.advance(flood.length % 2)) flood.unshift(await session('app'));
  await Promise.all(flood.map(signOut));
  expect(registry.user('demo', 'anna')!.signOuts).toHaveLength(33);
  for (const each of [ended, ...flood]) expect(await authentication.identify(each['x-auth-token'])).toBeNull();
  for (const each of [kept, await session('app')]) expect((await call('GET', '/v1/whoami', each)).status).toBe(200);
  clock.advance(2 * DAY_MS);
  await signOut(await session());
  expect(registry.user('demo', 'anna')!.signOuts).toHaveLength(1);
});

it('ends all sessions with a recovery, and in a restored site', async () => {
  const { registry, raft, clock, authentication } = await startListeners();
  const gatewayOf = (clusterId: string) => {
    const options = { config: { clusterId } as never, registry, barrier: raft.readBarrier, clock, log: silentLog };
    const lookUp = new ObjectChild(options)['handlers'].user as (query: object) => never;
    return new Authentication({ ...authentication.users, user: (account, name) => lookUp({ account, name }) }, clock);
  };
  const { token } = authentication.openSession((await gatewayOf('a').users.user('demo', 'anna'))!, undefined)!;
  expect(await gatewayOf('a').identify(token)).not.toBeNull();
  expect(await gatewayOf('b').identify(token)).toBeNull();
  await propose(raft, { type: 'recover', incarnation: 1 });
  expect(await gatewayOf('a').identify(token)).toBeNull();
});
