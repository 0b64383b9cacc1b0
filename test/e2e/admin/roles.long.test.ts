/** What the security reference says about the roles, on a real node. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { beforeAll, describe, expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { ROLES, type Role } from '../../../src/api/roles.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { ROUTES } from '../../../src/gateway/admin/routes.ts';
import { createToken, openAdminPorts } from '../support/admin-ports.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { damageFiles, flipBit, scrub } from '../support/scrub.ts';

const PATIENCE = { timeout: 60_000 };
const MIB = 1 << 20;
const NAME = `a "MARK" 'b'\nMARK`;
const PATH = `/demo/MARK box/${NAME}`;

describe('the roles', () => {
  const cluster = shareCluster({ nodes: 1, store: 'file' });
  const tokens = new Map<Role, string>();
  let send: Awaited<ReturnType<typeof openAdminPorts>>;
  const call = (role: Role, route: string, body?: unknown) => send('n1', tokens.get(role)!, route, body);

  /** Returns the response for `role`, after each lower role was refused. */
  async function needs(role: Role, route: string, body?: unknown) {
    for (const lower of ROLES.slice(0, ROLES.indexOf(role)))
      expect((await call(lower, route, body)).status, `${lower}: ${route}`).toBe(403);
    const { status, json, text } = await call(role, route, body);
    expect(status, `${route}: ${text}`).toBeLessThan(300);
    return json;
  }

  /** Reads the event stream until it has sent the clone and the views. */
  async function streamAfter(role: Role, id: string): Promise<string> {
    const { host } = loadConfig(join(cluster().directory, 'n1/node.toml')).objects!;
    const headers = { authorization: `Bearer ${tokens.get(role)}` };
    const { body } = await fetch(`http://${host}:19990/v1/events?include=jobs,cluster&after=${id}`, { headers });
    let text = '';
    for await (const chunk of body!) {
      text += Buffer.from(chunk);
      const hasAll = ['volume.cloned', 'event: jobs', 'event: cluster'].every((part) => text.includes(part));
      if (hasAll && text.endsWith('\n\n')) break;
    }
    return text;
  }

  beforeAll(async () => {
    send = await openAdminPorts(cluster());
    for (const role of ROLES) tokens.set(role, await createToken(cluster(), role, role));
  }, 180_000);

  daemonTest('hide the name of a cloned and damaged object from readers, on every route', async () => {
    const { lastId } = await needs('reader', 'GET /v1/events/recent');
    const service = await serveObjects(cluster(), 'MARK box');
    const body = randomBytes(MIB);
    await requestObject(service, 0, `MARK box/${encodeURIComponent(NAME)}`, { method: 'PUT', body, timeoutMs: 60_000 });
    await needs('admin', 'POST /v1/files/clone', { name: 'vm', file: PATH });
    await call('admin', 'POST /v1/files/clone', { name: 'failed', file: `${PATH}2` });
    await damageFiles(cluster())(body, flipBit);
    expect((await scrub(cluster())).names).toEqual([PATH, 'vm']);
    await needs('operator', `GET /v1/volumes?image=${encodeURIComponent(PATH)}`);
    await needs('admin', 'GET /v1/accounts/demo/buckets');
    await needs('admin', 'GET /v1/accounts/demo/objects?bucket=MARK%20box');
    expect(await needs('reader', 'GET /v1/volumes?search=MARK')).toEqual([]);

    const jobs: { id: string }[] = (await needs('reader', 'GET /v1/jobs')).jobs;
    const reads = ROUTES.filter(({ method, kind }) => method === 'GET' && kind !== 'events');
    const urls = reads
      .map(({ path }) => path.replace(':name', 'vm').replace(':account', 'demo'))
      .map((url) => (url.startsWith('/v1/usage') ? `${url}?maxAgeMs=600000` : url))
      .concat('/metrics', ...jobs.map(({ id }) => `/v1/jobs/${encodeURIComponent(id)}`));
    const find = async (role: Role, pattern: RegExp) => {
      const found = pattern.test(await streamAfter(role, lastId)) ? ['/v1/events'] : [];
      for (const url of urls) if (pattern.test((await call(role, `GET ${url}`)).text)) found.push(url);
      return found;
    };
    expect(await find('operator', /MARK/)).toEqual(
      expect.arrayContaining(['/v1/events', '/v1/events/recent', '/v1/jobs', '/v1/scrub', '/v1/volumes/vm/family']),
    );
    // Nothing but the object's path may be redacted.
    expect(await find('reader', /MARK|(?<!\/demo\/)\[redacted\]/)).toEqual([]);
    const { last } = await needs('reader', 'GET /v1/scrub');
    expect(last.damaged).toMatchObject([{ kind: 'object', name: '/demo/[redacted]' }, { name: 'vm' }]);
  });

  daemonTest('let an operator destroy a protected volume, and purge the trash', async () => {
    await needs('admin', 'POST /v1/trash/retention', { retentionMs: 3_600_000 });
    for (const name of ['a', 'b']) {
      await needs('operator', 'POST /v1/volumes', { name, size: MIB });
      await call('admin', `POST /v1/volumes/${name}/protect`);
      await needs('operator', `POST /v1/volumes/${name}/unprotect`);
      await needs('operator', `DELETE /v1/volumes/${name}`);
    }
    expect((await call('reader', 'GET /metrics')).text.match(/(?<=^archipelago_trash_).*/gm)).toEqual([
      'entries 2',
      'allocated_bytes 0',
      'retention_seconds 3600',
    ]);
    await needs('operator', 'POST /v1/trash/a/restore');
    await needs('operator', 'DELETE /v1/volumes/a?permanent=true');
    await needs('operator', 'DELETE /v1/trash/b');
    expect(await needs('reader', 'GET /v1/trash')).toEqual([]);
    await needs('admin', 'POST /v1/trash/empty');
  });

  daemonTest("let an operator begin and end a volume's backups, but not remove them", async () => {
    const target = join(cluster().directory, 'backups');
    const schedule = { name: 'yearly', labels: { backup: 'yes' }, cron: '@yearly', keep: 1, target };
    await needs('admin', 'POST /v1/schedules', schedule);
    await needs('admin', 'POST /v1/schedules/yearly', { keep: 1 });
    await needs('operator', 'POST /v1/volumes', { name: 'db', size: MIB });
    for (const backup of ['yes', null]) {
      await needs('operator', 'POST /v1/volumes/db/labels', { backup });
      await needs('admin', 'POST /v1/schedules/yearly/run');
      await expect
        .poll(() => needs('reader', 'GET /v1/schedules/yearly'), PATIENCE)
        .toMatchObject({ target, lastRun: { succeeded: backup ? 1 : 0, pruned: 0 } });
    }
    const { backups } = await needs('admin', `GET /v1/backups?target=${target}`);
    expect(backups).toHaveLength(1);
    expect((await call('reader', 'GET /v1/events/recent')).text).toContain(backups[0].id);
    await needs('admin', 'POST /v1/backups/remove', { target, ids: [backups[0].id] });
    await needs('admin', 'DELETE /v1/schedules/yearly');
  });
});
