/** The requests of `swift` and of rclone over Swift, and the plain requests of the sharing and trash APIs. */
import { encode, jsonOf, must } from '../gateway.ts';
import { bucketOf, isFolder, split, targetOf } from '../paths.ts';
import type { Site } from '../site.ts';
import { GROUP, Refusal, type Step } from '../steps.ts';
import type { View } from '../view.ts';
import type { Client } from './client.ts';

type Request = Pick<Step<'delete'>, 'by' | 'path'>;

async function select({ gateway }: Site, by: string, path: string): Promise<string[]> {
  if (!isFolder(path)) return [path];
  const listing = gateway.swift(by, 'GET', `${bucketOf(path)}?format=json&prefix=${split(path).name}`);
  return (await jsonOf<{ name: string }[]>(listing)).map(({ name }) => bucketOf(path) + name);
}

/** Both clients delete the segments of a large object that they delete or replace. */
async function withoutSegments(site: Site, { by, path }: Request, change: () => Promise<unknown>): Promise<void> {
  const { gateway } = site;
  const { account } = split(path);
  const { headers } = await gateway.swift(by, 'HEAD', path);
  const segments: string[] = [];
  if (headers['x-object-manifest'])
    segments.push(...(await select(site, by, `${account}/${decodeURI(String(headers['x-object-manifest']))}`)));
  if (headers['x-static-large-object']) {
    const manifest = await jsonOf<{ name: string }[]>(gateway.swift(by, 'GET', `${path}?multipart-manifest=get`));
    segments.push(...manifest.map(({ name }) => account + name));
  }
  await change();
  for (const segment of segments) await must(gateway.swift(by, 'DELETE', segment));
}

/** Returns the prefix and the names of the segments, without the account. */
async function storeSegments({ gateway }: Site, { id, by, path, content }: Step<'upload-large' | 'upload-static'>) {
  const { account, bucket, name } = split(path);
  const prefix = `${bucket}_segments/${name}/${id}/`;
  await must(gateway.swift(by, 'PUT', `${account}/${bucket}_segments`));
  const parts = [content.slice(0, 3), content.slice(3)];
  for (const [index, part] of parts.entries())
    await must(gateway.swift(by, 'PUT', `${account}/${prefix}${index}`, {}, part));
  return { prefix, segments: parts.map((_, index) => ({ path: prefix + index })) };
}

async function transfer(step: Step<'copy' | 'move'>, site: Site): Promise<void> {
  for (const path of await select(site, step.by, step.from)) {
    const { account, bucket, name } = split(targetOf(step, path));
    const headers = { destination: encode(`/${bucket}/${name}`), 'destination-account': `AUTH_${account}` };
    await must(site.gateway.swift(step.by, step.kind.toUpperCase(), path, headers));
  }
}

const update = ({ gateway }: Site, { by, path }: Request, headers: Record<string, string>) =>
  must(gateway.swift(by, 'POST', `${path}?update`, headers));

function setShare(site: Site, view: View, { by, path }: Request, share: Record<string, readonly string[]>) {
  const parts = Object.entries(share).flatMap(([right, who]) => (who.length === 0 ? [] : `${right}=${who.join()}`));
  return update(site, { by, path: view.shares.get(path)?.storedAs ?? path }, { 'x-object-sharing': parts.join(';') });
}

function sharedWithout(view: View, path: string, who: string) {
  const { read = [], write = [] } = view.shares.get(path) ?? {};
  const keeps = (entry: string) => who !== 'all' && entry !== who && entry !== '.none';
  return { read: read.filter(keeps), write: write.filter(keeps) };
}

const setGroup = (site: Site, by: string, members: readonly string[]) =>
  update(site, { by, path: 'lab' }, { [`x-account-group-${GROUP.split(':')[1]}`]: members.join() });

async function postTrash({ gateway }: Site, { by, path }: Request, query: string): Promise<void> {
  const selection = `${isFolder(path) ? 'prefix' : 'name'}=${split(path).name}`;
  const request = gateway.swift(by, 'POST', `${bucketOf(path)}?trash=${query}&${selection}`);
  const { skipped } = await jsonOf<{ skipped: unknown[] }>(request);
  if (skipped.length > 0) throw new Refusal(JSON.stringify(skipped));
}

export const swift: Client = {
  upload: (step, site) =>
    withoutSegments(site, step, () => must(site.gateway.swift(step.by, 'PUT', step.path, {}, step.content))),
  async 'upload-large'(step, site) {
    const headers = { 'x-object-manifest': encode((await storeSegments(site, step)).prefix) };
    await withoutSegments(site, step, () => must(site.gateway.swift(step.by, 'PUT', step.path, headers)));
  },
  async 'upload-static'(step, site) {
    const manifest = JSON.stringify((await storeSegments(site, step)).segments);
    const path = `${step.path}?multipart-manifest=put`;
    await withoutSegments(site, step, () => must(site.gateway.swift(step.by, 'PUT', path, {}, manifest)));
  },
  copy: transfer,
  move: transfer,
  async delete({ by, path: selected }, site) {
    for (const path of await select(site, by, selected))
      await withoutSegments(site, { by, path }, () => must(site.gateway.swift(by, 'DELETE', path)));
  },
  share(step, site, view) {
    const share = sharedWithout(view, step.path, step.who);
    return setShare(site, view, step, { ...share, [step.right]: [...share[step.right], step.who] });
  },
  link: (step, site) => update(site, step, { 'x-object-public': isFolder(step.path) ? 'folder' : 'true' }),
  revoke(step, site, view) {
    if (step.who === 'link') return update(site, step, { 'x-object-public': 'false' });
    // The header replaces the share, so it cannot name an entry that the share lacks.
    if (!view.entriesAt(step.path).includes(step.who)) throw new Refusal('the share has no such entry');
    const rest = sharedWithout(view, step.path, step.who);
    const granted = [...rest.read, ...rest.write].flatMap((entry) => view.usersOf(entry));
    if (view.usersOf(step.who).some((user) => granted.includes(user))) throw new Refusal('the header would grant it');
    return setShare(site, view, step, rest);
  },
  hide: (step, site, view) => setShare(site, view, step, { read: ['.none'] }),
  'join-group': ({ by, who }, site, { group }) => setGroup(site, by, [...group, who]),
  'leave-group': ({ by, who }, site, { group }) =>
    setGroup(
      site,
      by,
      group.filter((each) => each !== who),
    ),
  'remove-group': ({ by }, site) => setGroup(site, by, []),
  acl: ({ by, path, who }, { gateway }) => must(gateway.swift(by, 'POST', path, { 'x-container-read': who })),
  async 'url-key'({ id, by, path }, { gateway, urlKeys }) {
    const header = `x-${split(path).bucket === '' ? 'account' : 'container'}-meta-temp-url-key`;
    await must(gateway.swift(by, 'POST', path, { [header]: `key${id}` }));
    urlKeys.set(`key${id}`, path);
  },
  restore: (step, site) => postTrash(site, step, 'restore'),
  'restore-time': (step, site) => postTrash(site, step, `restore&at=${site.timeBefore(step.before)}`),
  'empty-trash': (step, site) => postTrash(site, step, 'empty'),
};
