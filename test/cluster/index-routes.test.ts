/** The routing of requests from the object gateway to the node that owns the object index. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { IndexClient } from '../../src/cluster/index-client.ts';
import type { IndexProcessMethods } from '../../src/cluster/index-methods.ts';
import { IndexRoutes } from '../../src/cluster/index-routes.ts';
import { FILES_SOCKET } from '../../src/cluster/objects-methods.ts';
import type { IndexCall } from '../../src/cluster/protocol.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import type { IndexCalls } from '../../src/objects/index.ts';
import type { VolumeRecord } from '../../src/registry/index.ts';
import { type Caller, fromJson, toJson } from '../../src/rpc/index.ts';
import { echo, introduce, linkBetween, startMembers, stopAll } from '../net/hosts.ts';
import { longOnly } from '../support/long-only.ts';

const QUERY = { limit: 500, prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false };
const LIST = { account: 'demo', container: 'box', query: QUERY };
const ROWS = Array.from({ length: 500 }, (_, place) => ({
  name: 'é'.repeat(500) + place,
  bytes: place,
  etag: '',
  contentType: '',
  modifiedAtMs: 1,
}));

afterEach(stopAll);

/** Two nodes with their routes. `answer` serves the requests that a node handles locally. */
async function twoNodes(answer: (node: string, name: keyof IndexCalls) => Promise<unknown>) {
  const members = await startMembers(2, { traffic: ['bulk'] });
  introduce(members);
  const [first, second] = members as [(typeof members)[number], (typeof members)[number]];
  const nodes = [first, second].map((member, place) => {
    const name = `n${place + 1}`;
    const dataDirectory = mkdtempSync(join(tmpdir(), 'routes-'));
    onTestFinished(() => rmSync(dataDirectory, { recursive: true, force: true }));
    const routes = new IndexRoutes({
      config: { name, dataDirectory },
      index: {
        call: ((_, request) =>
          answer(name, (fromJson(request as Uint8Array) as IndexCall).name).then(
            toJson,
          )) as Caller<IndexProcessMethods>,
        isDrained: false,
        socket: null,
      },
      registry: { propose: () => Promise.reject(new Error('there is a table')) },
      linkTo: () => linkBetween(member, place === 0 ? second : first),
      links: () => [],
      clock: systemClock,
    });
    member.host.handle('bulk', routes.withFallback(echo));
    return { routes, ask: new IndexClient(join(dataDirectory, FILES_SOCKET), systemClock).call };
  });
  await linkBetween(first, second).waitUp(20_000);
  return nodes as [(typeof nodes)[number], (typeof nodes)[number]];
}

const ownedBy = (node: string | null) => ({ owner: node === null ? null : { node, epoch: 3 } }) as VolumeRecord;

longOnly(it)('the index owner serves the request, however long the response is', async () => {
  const [here, there] = await twoNodes(async (node) => (node === 'n2' ? ROWS : []));
  for (const { routes } of [here, there]) routes.update(ownedBy('n2'));
  // Sent before the socket listens, as while the data process starts.
  const asked = here.ask('objects', LIST);
  await here.routes.begin();
  expect(await asked).toEqual(ROWS);
  here.routes.update(ownedBy(null));
  expect(await here.ask('objects', LIST)).toEqual([]);
});

it('a request is retried until there is an owner', async () => {
  const refusals = ['stale-epoch', 'timeout', 'unavailable'] as const;
  const asked: string[] = [];
  const [here] = await twoNodes(async (_, name) => {
    if (name === 'stamp') return 'stamp';
    const code = refusals[asked.push(name) - 1];
    if (code !== undefined) throw new ArchipelagoError(code, 'planted');
    return { result: [] };
  });
  here.routes.update(ownedBy('n1'));
  await here.routes.begin();
  expect(await here.ask('removeAll', { account: 'demo', doomed: [] })).toEqual([]);
  expect(asked).toEqual(['once', 'once', 'once', 'once']);
});

it('a lookup passes the changes that wait for the journal of the index', async () => {
  const journal = Promise.withResolvers<null>();
  const [here] = await twoNodes(async (_, name) => (name === 'look' ? 'found' : journal.promise));
  here.routes.update(ownedBy('n2'));
  await here.routes.begin();
  const changes = Promise.all(Array.from({ length: 150 }, () => here.routes.route({ name: 'once', request: {} })));
  expect(await here.ask('look', { account: 'demo', container: null, name: null })).toBe('found');
  journal.resolve(null);
  await changes;
});
