/** The table of the admin API: the server's routes, their validation and the OpenAPI document all come from here. */
import type { z } from 'zod';
import type { AdminService } from '../../api/admin.ts';
import * as s from '../../api/schemas.ts';

/** What a handler gets once all parts have passed their schemas. */
interface Call<P, Q, B> {
  service: AdminService;
  params: P;
  query: Q;
  body: B;
}

export interface Route {
  method: 'GET' | 'POST' | 'DELETE';
  /** With parameters as `:name`. */
  path: string;
  operationId: string;
  summary: string;
  /** The status of success. */
  status: 200 | 201;
  params: z.ZodType;
  query: z.ZodType;
  body: z.ZodType;
  response: z.ZodType;
  /** `stream`: the answer stays open; the server has a handler of its own for it. */
  answer: 'json' | 'stream';
  handle(call: Call<unknown, unknown, unknown>): Promise<unknown>;
}

interface RouteOf<P extends z.ZodType, Q extends z.ZodType, B extends z.ZodType, R extends z.ZodType> {
  method: Route['method'];
  path: string;
  operationId: string;
  summary: string;
  status?: 201;
  params?: P;
  query?: Q;
  body?: B;
  response: R;
  answer?: 'stream';
  handle(call: Call<z.output<P>, z.output<Q>, z.output<B>>): Promise<z.input<R>>;
}

function route<
  R extends z.ZodType,
  P extends z.ZodType = typeof s.noQuery,
  Q extends z.ZodType = typeof s.noQuery,
  B extends z.ZodType = typeof s.noBody,
>(given: RouteOf<P, Q, B, R>): Route {
  return {
    ...given,
    status: given.status ?? 200,
    answer: given.answer ?? 'json',
    params: given.params ?? s.noQuery,
    query: given.query ?? s.noQuery,
    body: given.body ?? s.noBody,
    // The server calls this only with what the schemas of this very route let through.
    handle: given.handle as unknown as Route['handle'],
  };
}

/** `exactOptionalPropertyTypes` tells an absent key from one that is undefined; JSON does not. */
type Defined<T> = { [K in keyof T]: Exclude<T[K], undefined> };

function defined<T extends object>(value: T): Defined<T> {
  return Object.fromEntries(Object.entries(value).filter(([, field]) => field !== undefined)) as Defined<T>;
}

function labelFilter(text: string | undefined): { label?: { key: string; value: string } } {
  if (text === undefined) return {};
  const at = text.indexOf('=');
  return { label: { key: text.slice(0, at), value: text.slice(at + 1) } };
}

function makeRequest<T extends object>(
  body: T,
  { ifMissing }: { ifMissing: 'true' | 'false' },
): Defined<T> & { ifMissing?: true } {
  return { ...defined(body), ...(ifMissing === 'true' && { ifMissing: true }) };
}

const volumeRoutes: readonly Route[] = [
  route({
    method: 'GET',
    path: '/v1/volumes',
    operationId: 'listVolumes',
    summary: 'All volumes and snapshots in order of their names, or those that fit',
    query: s.listQuery,
    response: s.volumeList,
    handle: ({ service, query }) =>
      service.listVolumes({ ...defined({ ...query, label: undefined }), ...labelFilter(query.label) }),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes',
    operationId: 'createVolume',
    summary: 'Make an empty volume',
    status: 201,
    query: s.makeQuery,
    body: s.createBody,
    response: s.volumeView,
    handle: ({ service, query, body }) => service.createVolume(makeRequest(body, query)),
  }),
  route({
    method: 'GET',
    path: '/v1/volumes/:name',
    operationId: 'volumeInfo',
    summary: 'One volume or snapshot, and its clients',
    params: s.nameParams,
    response: s.volumeInfoView,
    handle: ({ service, params }) => service.volumeInfo(params.name),
  }),
  route({
    method: 'DELETE',
    path: '/v1/volumes/:name',
    operationId: 'removeVolume',
    summary: 'Remove a volume or snapshot that no client uses',
    params: s.nameParams,
    query: s.removeQuery,
    response: s.volumeView.nullable(),
    handle: ({ service, params, query }) => service.removeVolume(params.name, { ifExists: query.ifExists === 'true' }),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/snapshot',
    operationId: 'snapshotVolume',
    summary: 'Make a snapshot, consistent at one moment',
    status: 201,
    params: s.nameParams,
    query: s.makeQuery,
    body: s.nameBody,
    response: s.volumeView,
    handle: ({ service, params, query, body }) => service.snapshotVolume(params.name, makeRequest(body, query)),
  }),
  route({
    method: 'POST',
    path: '/v1/snapshots/:name/clone',
    operationId: 'cloneSnapshot',
    summary: 'Make a volume of a snapshot; nothing is copied',
    status: 201,
    params: s.nameParams,
    query: s.makeQuery,
    body: s.cloneBody,
    response: s.cloneView,
    handle: ({ service, params, query, body }) => service.cloneSnapshot(params.name, makeRequest(body, query)),
  }),
  route({
    method: 'POST',
    path: '/v1/files/clone',
    operationId: 'cloneFile',
    summary: 'Make a volume of a stored file',
    status: 201,
    query: s.makeQuery,
    body: s.cloneFileBody,
    response: s.cloneView,
    handle: ({ service, query, body }) => service.cloneFile(makeRequest(body, query)),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/resize',
    operationId: 'resizeVolume',
    summary: 'Grow a volume, or shrink it where that is said',
    params: s.nameParams,
    body: s.resizeBody,
    response: s.volumeView,
    handle: ({ service, params, body }) => service.resizeVolume(params.name, body),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/revert',
    operationId: 'revertVolume',
    summary: 'Make a volume what its snapshot is, in place; nothing is copied',
    params: s.nameParams,
    body: s.revertBody,
    response: s.volumeView,
    handle: ({ service, params, body }) => service.revertVolume(params.name, body),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/rename',
    operationId: 'renameVolume',
    summary: 'Give a volume or snapshot another name',
    params: s.nameParams,
    body: s.nameBody,
    response: s.volumeView,
    handle: ({ service, params, body }) => service.renameVolume(params.name, body),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/labels',
    operationId: 'labelVolume',
    summary: 'Set and remove labels',
    params: s.nameParams,
    body: s.labelsBody,
    response: s.volumeView,
    handle: ({ service, params, body }) => service.labelVolume(params.name, body),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/migrate',
    operationId: 'migrateVolume',
    summary: 'Hand the ownership to another node while I/O goes on',
    params: s.nameParams,
    body: s.migrateBody,
    response: s.migrationView,
    handle: ({ service, params, body }) => service.migrateVolume(params.name, body),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/open',
    operationId: 'openVolume',
    summary: 'Give a node exclusive use, or share what it has',
    params: s.nameParams,
    body: s.openBody,
    response: s.lockView,
    handle: ({ service, params, body }) => service.openVolume(params.name, defined(body)),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/close',
    operationId: 'closeVolume',
    summary: 'Give up what open has given',
    params: s.nameParams,
    query: s.closeQuery,
    response: s.lockView,
    handle: ({ service, params, query }) =>
      service.closeVolume(params.name, { ...defined(query), ifOpen: query.ifOpen === 'true' }),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/lock',
    operationId: 'lockVolume',
    summary: 'Exclusive use by the node that answers, and no other owner',
    params: s.nameParams,
    response: s.lockView,
    handle: ({ service, params }) => service.lockVolume(params.name),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/unlock',
    operationId: 'unlockVolume',
    summary: "Give a lock up, or break another node's",
    params: s.nameParams,
    body: s.unlockBody,
    response: s.lockView,
    handle: ({ service, params, body }) => service.unlockVolume(params.name, body),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/disconnect',
    operationId: 'disconnectClients',
    summary: 'End the connections of clients; answered when nothing that came through them can land any more',
    params: s.nameParams,
    body: s.disconnectBody,
    response: s.disconnectView,
    handle: ({ service, params, body }) => service.disconnectClients(params.name, body),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/check',
    operationId: 'checkVolume',
    summary: 'Read and verify map and objects',
    params: s.nameParams,
    response: s.checkView,
    handle: ({ service, params }) => service.checkVolume(params.name),
  }),
  route({
    method: 'POST',
    path: '/v1/volumes/:name/accept',
    operationId: 'acceptVolume',
    summary: 'Serve a doubtful volume or snapshot as it is',
    params: s.nameParams,
    body: s.acceptBody,
    response: s.volumeView,
    handle: ({ service, params, body }) => service.acceptVolume(params.name, body),
  }),
  route({
    method: 'GET',
    path: '/v1/volumes/:name/diff',
    operationId: 'diffVolume',
    summary:
      'What differs between the snapshot in the path and another one, or a volume; page by page, without reading data',
    params: s.nameParams,
    query: s.diffQuery,
    response: s.diffView,
    handle: ({ service, params, query }) => service.diffVolume(params.name, query.to, query.cursor ?? null),
  }),
  route({
    method: 'GET',
    path: '/v1/volumes/:name/uri',
    operationId: 'volumeUri',
    summary: 'Where NBD clients reach the volume',
    params: s.nameParams,
    query: s.uriQuery,
    response: s.uriView,
    handle: ({ service, params, query }) => service.volumeUri(params.name, query.node ?? null),
  }),
];

const otherRoutes: readonly Route[] = [
  route({
    method: 'POST',
    path: '/v1/imports',
    operationId: 'beginImport',
    summary:
      'Begin an import. The answer is a line of JSON and stays open: when it is cut before the import is finished, the volume is removed',
    status: 201,
    body: s.importBody,
    response: s.importView,
    answer: 'stream',
    handle: () => Promise.reject(new Error('the server answers this route itself')),
  }),
  route({
    method: 'POST',
    path: '/v1/imports/:name/finish',
    operationId: 'finishImport',
    summary: 'Make an imported volume appear',
    params: s.nameParams,
    response: s.volumeView,
    handle: ({ service, params }) => service.finishImport(params.name),
  }),
  route({
    method: 'POST',
    path: '/v1/exports',
    operationId: 'beginExport',
    summary:
      'Take a snapshot for an export. The answer is a line of JSON and stays open: when it is cut, the snapshot is removed',
    status: 201,
    body: s.exportBody,
    response: s.volumeView,
    answer: 'stream',
    handle: () => Promise.reject(new Error('the server answers this route itself')),
  }),
  route({
    method: 'POST',
    path: '/v1/gc',
    operationId: 'collect',
    summary: 'Begin to remove what nothing refers to any more; answered before it has ended',
    query: s.collectQuery,
    response: s.collectView,
    handle: ({ service, query }) => service.collect({ now: query.now === 'true' }),
  }),
  route({
    method: 'GET',
    path: '/v1/gc',
    operationId: 'collectionStatus',
    summary: 'The collection that runs, the last one, and what all of them have freed',
    response: s.collectionView,
    handle: ({ service }) => service.collectionStatus(),
  }),
  route({
    method: 'POST',
    path: '/v1/gc/adopt',
    operationId: 'adopt',
    summary: 'Take in what a lost registry knew, and let collection go on after a recovery',
    body: s.adoptBody,
    response: s.adoptionView,
    handle: ({ service, body }) => service.adopt(body),
  }),
  route({
    method: 'POST',
    path: '/v1/objects/check',
    operationId: 'checkObjects',
    summary: 'Verify the object index in the store',
    response: s.indexCheckView,
    handle: ({ service }) => service.objects.check(),
  }),
  route({
    method: 'POST',
    path: '/v1/objects/repair',
    operationId: 'repairObjects',
    summary: 'Give up the damaged parts of the object index, and rebuild the rest',
    body: s.repairBody,
    response: s.indexCheckView,
    handle: ({ service, body }) => service.objects.repair(body),
  }),
  route({
    method: 'GET',
    path: '/v1/objects/progress',
    operationId: 'objectsProgress',
    summary: 'The progress, in records, of the check or repair that was requested at this node; null if none runs',
    response: s.indexProgressView,
    handle: ({ service }) => service.objects.progress(),
  }),
  route({
    method: 'GET',
    path: '/v1/cluster',
    operationId: 'clusterStatus',
    summary: 'The cluster as this node sees it; answered without a quorum too',
    response: s.clusterView,
    handle: ({ service }) => service.clusterStatus(),
  }),
  route({
    method: 'GET',
    path: '/v1/diagnostics',
    operationId: 'diagnostics',
    summary: 'Clock offsets, log latencies and file limits of the nodes, for `doctor`; needs no quorum',
    response: s.diagnosticsView,
    handle: ({ service }) => service.diagnostics(),
  }),
  route({
    method: 'GET',
    path: '/v1/cluster/backup',
    operationId: 'backup',
    summary: 'What the cluster knows of its volumes, as a file from which it can be restored',
    response: s.backupView,
    handle: ({ service }) => service.backup(),
  }),
  route({
    method: 'GET',
    path: '/v1/node',
    operationId: 'identity',
    summary: 'Which node answers, and of which cluster',
    response: s.identityView,
    handle: ({ service }) => service.identity(),
  }),
  route({
    method: 'POST',
    path: '/v1/node/drain',
    operationId: 'drainNode',
    summary: 'Hand all volumes of a node over to others',
    body: s.drainBody,
    response: s.drainView,
    handle: ({ service, body }) => service.drainNode(body.node),
  }),
  route({
    method: 'POST',
    path: '/v1/invitations',
    operationId: 'invite',
    summary: 'Let one more node join, once, until the invitation expires',
    status: 201,
    body: s.inviteBody,
    response: s.invitationView,
    handle: ({ service, body }) => service.invite(body),
  }),
  route({
    method: 'GET',
    path: '/v1/invitations',
    operationId: 'listInvitations',
    summary: 'The invitations that can still be used',
    response: s.openInvitation.array(),
    handle: ({ service }) => service.invitations(),
  }),
  route({
    method: 'DELETE',
    path: '/v1/invitations/:id',
    operationId: 'revokeInvitation',
    summary: 'Take an invitation back: its token is worth nothing then',
    params: s.invitationParams,
    response: s.openInvitation,
    handle: ({ service, params }) => service.revokeInvitation(params.id),
  }),
  route({
    method: 'GET',
    path: '/v1/users',
    operationId: 'listUsers',
    summary: 'Who may use files',
    response: s.userView.array(),
    handle: ({ service }) => service.users.list(),
  }),
  route({
    method: 'POST',
    path: '/v1/users',
    operationId: 'addUser',
    summary: 'Add a user, and with the first one an account',
    status: 201,
    body: s.userBody,
    response: s.keyView,
    handle: ({ service, body }) => service.users.add(body),
  }),
  route({
    method: 'POST',
    path: '/v1/users/:account/:user/key',
    operationId: 'changeKey',
    summary: 'Give a user another key',
    params: s.userParams,
    body: s.keyBody,
    response: s.keyView,
    handle: ({ service, params, body }) => service.users.changeKey(params.account, params.user, body.key),
  }),
  route({
    method: 'DELETE',
    path: '/v1/users/:account/:user',
    operationId: 'removeUser',
    summary: 'Remove a user; what the account has stays',
    params: s.userParams,
    response: s.userView,
    handle: ({ service, params }) => service.users.remove(params.account, params.user),
  }),
  route({
    method: 'GET',
    path: '/v1/accounts',
    operationId: 'listAccounts',
    summary: 'Every account with a user, a volume or a container, and the space that it uses',
    response: s.accountView.array(),
    handle: ({ service }) => service.listAccounts(),
  }),
  route({
    method: 'POST',
    path: '/v1/accounts/:account/purge',
    operationId: 'purgeAccount',
    summary:
      "One step of deleting an account's users, objects and metadata, and of unlabelling its volumes; repeat it until `done`",
    params: s.accountParams,
    body: s.purgeBody,
    response: s.purgeView,
    handle: ({ service, params, body }) => service.purgeAccount(params.account, body),
  }),
  route({
    method: 'DELETE',
    path: '/v1/nodes/:node',
    operationId: 'removeNode',
    summary: 'Remove a node for good; one that answers is drained first',
    params: s.nodeParams,
    query: s.removeNodeQuery,
    response: s.membersView,
    handle: ({ service, params, query }) => service.removeNode(params.node, { force: query.force === 'true' }),
  }),
  route({
    method: 'POST',
    path: '/v1/cluster/leader',
    operationId: 'transferLeader',
    summary: 'Make another voter the leader',
    body: s.transferBody,
    response: s.transferView,
    handle: ({ service, body }) => service.transferLeader(body),
  }),
  route({
    method: 'POST',
    path: '/v1/cluster/upgrade',
    operationId: 'finishUpgrade',
    summary: 'Raise the feature level, for good; refused while a member has an older version',
    response: s.upgradeView,
    handle: ({ service }) => service.finishUpgrade(),
  }),
  route({
    method: 'POST',
    path: '/v1/cluster/rotate-secret',
    operationId: 'rotateSecret',
    summary: 'Replace the token signing secret, which invalidates the tokens of all object users',
    response: s.rotationView,
    handle: ({ service }) => service.users.rotateSecret(),
  }),
];

export const ROUTES: readonly Route[] = [...volumeRoutes, ...otherRoutes];
