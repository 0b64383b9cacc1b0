/** A folder of 10,000 files: deleted, restored and emptied, with the command killed in between. */
import type { ChildProcess } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { cli } from '../../gateway/cli/run.ts';
import { startCluster } from '../support/cluster.ts';
import { startCountingProxy } from '../support/counting-proxy.ts';
import { daemonTest } from '../support/daemon-test.ts';
import type { CreatedUser } from '../support/s3.ts';

const FILES = 10_000;
const BUCKET = 'object:/demo/files';
const FOLDER = `${BUCKET}/work`;
/** Either command needs at least 20. */
const KILLED_AT_POST = 5;

daemonTest('a deleted folder comes back, also after interruptions', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const cwd = dirname(cluster.directory);
  const { key, authUrl } = await cluster.json<CreatedUser>('account', 'create', 'demo');
  const env = { ST_AUTH: authUrl, ST_USER: 'demo:admin', ST_KEY: key };
  const run = async (...args: string[]) => {
    const startMs = performance.now();
    const { status, stderr, json } = await cli([...args, '--json'], { cwd, env });
    expect([status, stderr]).toEqual([0, '']);
    console.log(`${args.join(' ')}: ${Math.round(performance.now() - startMs)} ms`);
    return json;
  };
  const proxy = await startCountingProxy(authUrl);
  const interruptAndRepeat = async (command: 'rm' | 'restore') => {
    const args = ['objects', command, FOLDER, '--recursive'];
    let posts = 0;
    const onStart = (child: ChildProcess) => {
      proxy.onData = (chunk) => void (chunk.includes('POST /') && ++posts === KILLED_AT_POST && child.kill('SIGKILL'));
    };
    await cli(args, { cwd, env: { ...env, ST_AUTH: proxy.url }, onStart });
    const { deleted, restored } = await run(...args);
    expect(deleted ?? restored).toSatisfy((rest: number) => rest > 0 && rest < FILES);
  };
  for (let file = 0; file < FILES; file++) {
    mkdirSync(join(cwd, 'work', String(file % 50)), { recursive: true });
    writeFileSync(join(cwd, 'work', String(file % 50), String(file)), `file ${file}`);
  }
  await run('sync', 'work', FOLDER);
  await run('objects', 'trash', BUCKET, '30d');
  await interruptAndRepeat('rm');
  expect(await run('objects', 'ls', FOLDER, '--deleted')).toHaveLength(FILES);
  await interruptAndRepeat('restore');
  expect(await run('sync', `${FOLDER}/7`, 'copy')).toMatchObject({ files: FILES / 50 });
  expect(await run('sync', 'work', FOLDER)).toMatchObject({ unchanged: FILES });
  expect(await run('objects', 'rm', FOLDER, '--recursive')).toEqual({ deleted: FILES });
  expect(await run('objects', 'empty-trash', BUCKET, '--yes')).toMatchObject({ deleted: FILES });
  expect(await run('objects', 'usage')).toMatchObject({ usedBytes: 0, usedObjects: 0 });
  expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
});
