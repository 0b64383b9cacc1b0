/** A process whose copy of the feature level is behind catches up before it decides. */
import { globSync, readFileSync } from 'node:fs';
import { describe, expect, it, vi } from 'vitest';
import { ACCOUNT } from '../../chaos/sim/model/cluster/gateway.ts';
import { ArchipelagoError, FEATURES, type Feature, featureCheck } from '../../src/base/index.ts';
import { NEWEST_INDEX_FEATURE } from '../../src/node/index/services.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';
import { newSlowCluster } from '../services/slow-cluster.ts';

describe('a feature check', () => {
  it('passes a barrier for each negative result, and for no other', async () => {
    const barrier = vi.fn(async () => undefined);
    const check = featureCheck(() => 4, barrier);
    expect([await check('quotas'), await check('basis'), await check('basis')]).toEqual([true, false, false]);
    expect(barrier).toHaveBeenCalledTimes(2);
  });

  it('fails closed without a quorum', async () => {
    const barrier = () => Promise.reject(new ArchipelagoError('timeout', 'no quorum'));
    await expect(featureCheck(() => 3, barrier)('quotas')).rejects.toMatchObject({ code: 'unavailable' });
  });
});

it('the index process confirms the level of every rule of the object index', () => {
  const sources = globSync('src/objects/**/*.ts').map((file) => readFileSync(file, 'utf8'));
  const uses = [...sources.join().matchAll(/(?<!\.)supports\([^']+'(\w+)'/g)];
  expect(Math.max(...uses.map(([, name]) => FEATURES[name as Feature]))).toBe(FEATURES[NEWEST_INDEX_FEATURE]);
});

type Request = readonly [
  method: string,
  path: string,
  headers?: Record<string, string>,
  body?: Uint8Array<ArrayBuffer>,
];

/** n1 owns the object index. The process behind `inbox` at `node` has not received the raise of the level. */
async function raiseWithout(node: string, inbox: 'entries' | 'dataInbox') {
  const { cluster, time, commit } = await newSlowCluster(3);
  const gateway = (name: string) => cluster.nodes.get(name)!.gateway;
  const send = async (name: string, request: Request) => (await gateway(name).request(...request)).status;
  expect(await time.until(send('n1', ['PUT', '/box']))).toBe(201);
  // The first upload opens a generation, and that proposal would make the owner catch up.
  expect(await time.until(send('n2', ['PUT', '/box/first', {}, Uint8Array.of(1)]))).toBe(201);
  const delivery = cluster.nodes.get(node)![inbox];
  delivery.stall();
  commit({ type: 'raiseLevel', level: LATEST_LEVEL });
  async function whileBehind<Result>(request: Promise<Result>): Promise<Result> {
    await time.pass(500);
    delivery.resume();
    return time.until(request);
  }
  return { time, gateway, send, whileBehind };
}

const PUT: Request = ['PUT', '/box/a', {}, new Uint8Array(10)];

describe.each(['entries', 'dataInbox'] as const)('with stalled %s', (inbox) => {
  it.each<[string, Record<string, string>, Request, number]>([
    ['writes to a versioned container', { 'x-versions-enabled': 'true' }, PUT, 201],
    ['serves a new feature', {}, ['GET', '/box?versions&format=json'], 200],
  ])('a gateway %s', async (_, settings, request, status) => {
    const { time, send, whileBehind } = await raiseWithout('n3', inbox);
    expect(await time.until(send('n2', ['POST', '/box', settings]))).toBe(204);
    expect(await whileBehind(send('n3', request))).toBe(status);
  });

  it('the owner of the object index applies the new rules', async () => {
    const { time, gateway, send, whileBehind } = await raiseWithout('n1', inbox);
    expect(await whileBehind(send('n2', PUT))).toBe(201);
    const { object } = await time.until(gateway('n2').ask('look', { account: ACCOUNT, container: 'box', name: 'a' }));
    expect(object?.version).toBeDefined();
  });
});
