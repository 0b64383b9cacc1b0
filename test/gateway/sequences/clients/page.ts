/** The modules of the files page that send its requests. They need no browser. */
import * as changes from '../../../../src/gateway/files/web/changes.ts';
import { type Entry, locationOf } from '../../../../src/gateway/files/web/places.ts';
import { readAccess, ShareEditor } from '../../../../src/gateway/files/web/sharing/access.ts';
import { digestFile } from '../../../../src/gateway/files/web/uploads/digests.ts';
import { planUploads } from '../../../../src/gateway/files/web/uploads/plan.ts';
import { UploadQueue } from '../../../../src/gateway/files/web/uploads/queue.ts';
import type { UploadRequest } from '../../../../src/gateway/files/web/uploads/transfer.ts';
import { Container } from '../../../../src/object-client/container.ts';
import { listDeletions, newDeletionId, selectionOf } from '../../../../src/object-client/objects/deletions.ts';
import { listHistory } from '../../../../src/object-client/objects/history.ts';
import { type Query, Trash } from '../../../../src/object-client/objects/trash.ts';
import type { Response, Session } from '../../../../src/object-client/protocol.ts';
import { jsonOf } from '../gateway.ts';
import { baseNameOf, bucketOf, contains, isFolder, parentOf, split, targetOf } from '../paths.ts';
import type { Site } from '../site.ts';
import { Refusal, type Step } from '../steps.ts';
import type { Client } from './client.ts';

type Request = Pick<Step<'delete'>, 'by' | 'path'>;

const entryAt = (path: string): Entry => ({
  ...{ ...split(path), isFolder: isFolder(path) },
  ...{ bytes: null, modifiedAt: null, etag: null, contentType: null },
});

async function sessionOf({ gateway, logins }: Site, user: string) {
  async function send({ method, resource, query, headers, body = new Uint8Array() }: UploadRequest): Promise<Response> {
    const path = resource.join('/').split('/').map(encodeURIComponent).join('/');
    const all = { ...headers, 'x-auth-token': logins.get(user)?.token ?? 'removed' };
    const bytes = body instanceof Blob ? await body.bytes() : body;
    const reply = await gateway.send(method, `/v1/AUTH_${path}?${new URLSearchParams(query)}`, all, bytes);
    const texts = Object.entries(reply.headers).map(([name, value]) => [name, String(value)]);
    return { status: reply.status, headers: Object.fromEntries(texts), body: Buffer.from(reply.text) };
  }
  const info = await jsonOf(gateway.send('GET', '/info'));
  return { account: user.split(':')[0], user, maxHashes: 100, info, send } as Session & { send: typeof send };
}

async function upload({ kind, by, path, content }: Step<'upload' | 'upload-beside'>, site: Site): Promise<void> {
  const [session, folder, name] = [await sessionOf(site, by), split(parentOf(path)), baseNameOf(path)];
  const file = new File([content], name);
  const sources = await planUploads(session, folder, [{ path: name, bytes: file.size, open: async () => file }]);
  await changes.refuseNewReaders(session, folder, [name]);
  const idle = Promise.withResolvers<void>();
  const hash = (each: File) => digestFile({ file: each, readsTwice: false }, () => {});
  const queue = new UploadQueue({ session, send: session.send, hash, pause: async () => {} }, () =>
    queueMicrotask(() => {
      for (const each of [...queue.byState.conflict])
        queue.decide(each, kind === 'upload' ? 'replace' : 'keep-both', each.existing);
      if (queue.count('stored', 'failed') > 0) idle.resolve();
    }),
  );
  queue.add(folder, sources);
  await idle.promise;
  // The page words its own refusals as plain errors.
  for (const { error } of queue.byState.failed)
    throw error instanceof Error && error.constructor === Error ? new Refusal(error.message) : error;
}

async function transfer(step: Step<'copy' | 'move'>, site: Site): Promise<void> {
  const [session, entry, target] = [await sessionOf(site, step.by), entryAt(step.from), targetOf(step, step.from)];
  const [folder, name] = [split(parentOf(target)), baseNameOf(target).replace('/', '')];
  if (split(target).name === '') throw new Refusal('the page cannot merge a folder with a bucket');
  const isMove = step.kind === 'move';
  if (isMove) await changes.keepParents(session, [entry]);
  await changes.transferItem(session, folder, { entry, name }, { isMove, shownFolder: folder.name });
}

async function openDialog(site: Site, { by, path }: Request) {
  const session = await sessionOf(site, by);
  const access = await readAccess(session, split(path));
  return { access, editor: new ShareEditor(session, split(path), access) };
}

const trashOf = async (site: Site, { by, path }: Request) =>
  new Trash(await sessionOf(site, by), locationOf(split(bucketOf(path))));

async function restore(trash: Trash, selection: Query): Promise<void> {
  const { skipped } = await trash.restoreSelected([selection], {});
  if (skipped.size > 0) throw new Refusal(JSON.stringify([...skipped.values()]));
}

export const page: Client = {
  upload,
  'upload-beside': upload,
  'create-folder': async ({ by, path }, site) =>
    changes.createFolder(await sessionOf(site, by), split(parentOf(path)), baseNameOf(path).slice(0, -1)),
  copy: transfer,
  move: transfer,
  async delete({ by, path }, site) {
    const session = await sessionOf(site, by);
    await changes.keepParents(session, [entryAt(path)]);
    await changes.deleteItem(session, entryAt(path), { deletionId: newDeletionId() });
  },
  share: async (step, site) => (await openDialog(site, step)).editor.add([step.who], step.right, true),
  link: async (step, site) => (await openDialog(site, step)).editor.publish(null),
  async revoke(step, site, view) {
    const { access, editor } = await openDialog(site, step);
    if (step.who === 'link' && access.links.length > 0) return editor.unpublish(access.links[0]!.name);
    if (view.entriesAt(step.path).includes(step.who)) return editor.remove(step.who);
    throw new Refusal('the dialog has no such row');
  },
  hide: async (step, site) => (await openDialog(site, step)).editor.hide(),
  unhide: async (step, site) => (await openDialog(site, step)).editor.inherit(),
  async restore(step, site) {
    const trash = await trashOf(site, step);
    const { deletions } = await listDeletions(trash, '');
    const overlaps = (path: string) => contains(step.path, path) || contains(path, step.path);
    const deletion = deletions.find(({ path }) => overlaps(bucketOf(step.path) + path));
    if (deletion === undefined) throw new Refusal('the trash has no such row');
    await restore(trash, selectionOf(deletion));
  },
  async 'restore-version'({ by, path, age }, site, view) {
    const { account, bucket, name } = split(path);
    const container = new Container(await sessionOf(site, by), account, bucket);
    const version = view.files.has(path) && (await listHistory(container, name)).filter(({ latest }) => !latest)[age];
    if (!version) throw new Refusal('no such version');
    await container.copy({ container, name: version.name, versionId: version.versionId }, name);
  },
  'restore-time': async (step, site) =>
    restore(await trashOf(site, step), { prefix: split(step.path).name, at: site.timeBefore(step.before) }),
};
