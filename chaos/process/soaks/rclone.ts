/**
 * rclone copies many small files to one node while the owner of the object index is killed repeatedly. rclone uses its
 * default retry settings. Another node must then serve every file intact.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startCluster } from '../cluster.ts';
import { indexOwner, serveObjects, USER } from '../file-service.ts';
import { runBeside } from '../programs.ts';
import { countFor, type Soak } from '../soak.ts';
import { eventually, sleepUntilAborted } from '../wait.ts';

const FILES_A_MINUTE = 4_000;
const FILES_A_FOLDER = 500;
const MOST_BYTES = 8_192;
const PERIOD_MS = 5_000;
const CONTAINER = 'soak';

export const soak: Soak = {
  name: 'rclone',
  summary: 'rclone copies 20,000 files while the owner of the object index is killed: another node serves them all',
  minutes: 5,
  async run({ minutes, note, atEnd, signal }) {
    const cluster = await startCluster(atEnd);
    const { key, authUrls, storageUrls, token } = await serveObjects(cluster, CONTAINER);
    const tree = mkdtempSync(join(tmpdir(), 'files-'));
    atEnd(() => rmSync(tree, { recursive: true, force: true }));
    const files = countFor(minutes, FILES_A_MINUTE);
    fill(tree, files);
    // Avoid the node that owns the object index, or the kills would take down rclone's endpoint.
    const place = cluster.names.findIndex((name) => name !== indexOwner(cluster));
    const rclone = (node: number, ...args: string[]) =>
      runBeside(atEnd, 'rclone', [
        '--config',
        '',
        '--swift-auth',
        authUrls[node]!,
        '--swift-user',
        USER,
        '--swift-key',
        key,
        ...args,
      ]);
    let isOver = false;
    const copied = rclone(place, 'copy', tree, `:swift:${CONTAINER}`, '--transfers', '16').finally(() => {
      isOver = true;
    });
    const stored = async () => {
      const { headers } = await fetch(`${storageUrls[place]}/${CONTAINER}`, {
        method: 'HEAD',
        headers: { 'x-auth-token': token },
      });
      return Number(headers.get('x-container-object-count'));
    };
    await eventually('the first objects are uploaded', async () => isOver || (await stored()) > 0);
    let kills = 0;
    while (!isOver && !signal.aborted) {
      const owner = indexOwner(cluster)!;
      kills++;
      note(`kill ${kills}: ${owner}`);
      if (owner === cluster.names[place]) await cluster.killData(owner);
      else {
        await cluster.kill(owner);
        await cluster.start(owner);
        await cluster.ready();
      }
      await Promise.race([copied, sleepUntilAborted(PERIOD_MS, signal)]);
    }
    if (signal.aborted) return { files, kills, violations: 0 };
    const results = [
      await copied,
      await rclone((place + 1) % cluster.names.length, 'check', '--download', tree, `:swift:${CONTAINER}`),
    ];
    const problems = results.filter(({ status }) => status !== 0);
    for (const { status, stderr } of problems) note(`rclone ended with ${status}:\n${stderr.slice(-4_000)}`);
    if (kills === 0) throw new Error('this run proves nothing: rclone finished before the first kill');
    return { files, kills, violations: problems.length };
  },
};

function fill(tree: string, files: number): void {
  const bytes = randomBytes(2 * MOST_BYTES);
  for (let place = 0; place < files; place++) {
    const folder = join(tree, String(Math.floor(place / FILES_A_FOLDER)));
    if (place % FILES_A_FOLDER === 0) mkdirSync(folder);
    const start = (place * 37) % MOST_BYTES;
    writeFileSync(
      join(folder, `${place}.txt`),
      Buffer.concat([Buffer.from(`${place}\n`), bytes.subarray(start, start + ((place * 101) % MOST_BYTES))]),
    );
  }
}
