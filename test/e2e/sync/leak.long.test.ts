/** Folder links and `account reset`, with real daemons and the CLI. */
import { expect } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { type Reader, startReader } from '../support/reader.ts';

const newSite = async () => startReader(await startCluster({ nodes: 1 }));
const run = async (reader: Reader, command: string) => JSON.parse(await reader.type(`archipelago ${command} --json`));

/** Leaves the reader with the credentials of the new account. Returns the URL of a file below a folder link. */
async function publish(reader: Reader, account: string): Promise<string> {
  await reader.type(`
    eval "$(archipelago account create ${account} | grep '^export ')"
    mkdir -p notes; echo hello > notes/a.txt
    archipelago sync notes object:/${account}/box/notes`);
  return `${(await run(reader, `share object:/${account}/box/notes --public --expires 7d`)).publicUrl}/a.txt`;
}

daemonTest("a tenant's confirmed reset ends the old key and a folder link", async () => {
  const reader = await newSite();
  const url = await publish(reader, 'lab');
  expect(await reader.type('archipelago account reset # fails')).toContain('--yes');
  expect(await (await fetch(url)).text()).toBe('hello\n');
  const { key, ended } = await run(reader, 'account reset --yes');
  expect([ended.links, (await fetch(url)).status]).toEqual([1, 404]);
  await reader.type(`archipelago share ls # fails\nST_KEY=${key} archipelago share ls`);
});

daemonTest("a restore of an earlier run lists its links, and keeps an operator's later reset", async () => {
  const [lost, next] = [await newSite(), await newSite()];
  const target = `${lost.home}/backups --key-file ${lost.home}/backup.key`;
  for (const account of ['leaked', 'intact']) await publish(lost, account);
  await lost.type(`(umask 077; head -c 32 /dev/urandom | base64 > backup.key); archipelago backup init ${target}`);
  const earlier = await run(lost, `backup create --all --to ${target}`);
  await lost.type(`archipelago account reset leaked --yes; archipelago backup create --all --to ${target}`);
  const { objects } = await run(next, `backup restore --all --run ${earlier.run.id} --from ${target}`);
  expect(objects).toMatchObject({
    omitted: { publicLinks: 1 },
    unconfirmedLinks: { first: [{ path: '/intact/box/notes' }] },
  });
});
