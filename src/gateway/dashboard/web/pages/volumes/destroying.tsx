/** The dialogs that destroy data or cut off clients. Each loads the current state, and says what will be lost. */
import type { ClientView, VolumeInfoView } from '../../../../../api/admin.ts';
import { quotePadded } from '../../../../../base/portable.ts';
import { formatBytes, formatDateTime, formatList, plural } from '../../../../web/format.ts';
import { navigate, path } from '../../../../web/router.ts';
import { ApiError, api } from '../../api.ts';
import {
  confirmAction,
  Field,
  type FieldOption,
  FormDialog,
  type FormValues,
  StrongName,
  showDialog,
  toast,
  toastWarnings,
} from '../../ui.ts';
import { clientName, clientsText, uncountedWarning } from './client-counts.tsx';
import { ChangedTermsNotice, discardTerms, refuseProtected, removalTerms } from './protecting.tsx';
import { addressOf, fetchFamily, fetchInfo, type Target } from './target.ts';

export const removeVolume = ({ id }: Target) => confirmRemoval(id, false);

async function confirmRemoval(id: string, isRepeated: boolean): Promise<void> {
  const [volume, { clones, members }] = await Promise.all([fetchInfo(id), fetchFamily(id, 1)]);
  const { kind, clients, attached } = volume;
  // The removal would fail, and only after it has disconnected the clients.
  refuseProtected(volume);
  if (volume.hold.mode === 'locked')
    throw new ApiError('in-use', `volume '${volume.name}' is locked by ${volume.hold.holder}`, 'break the lock first');
  const former = volume.formerNames?.find(({ reserved }) => reserved);
  if (former !== undefined && clients > 0) {
    const message = `a client uses volume '${volume.name}' by its former name '${former.name}'`;
    throw new ApiError('in-use', message, 'stop the guest first');
  }
  const hasChildren = members.some((member) => member.id === id && member.children > 0);
  const addresses = attached.length > 0 ? ` at ${formatList(attached.map(clientName))}` : '';
  const terms = await removalTerms(
    <>
      <StrongName text={volume.name} /> ({formatBytes(volume.size)})
    </>,
    'its',
  );
  const remove = async () => {
    if (!(await terms.stillHold())) return confirmRemoval(id, true);
    const name = await addressOf(volume);
    // A volume that had no clients when the user confirmed is never disconnected: the node refuses its removal.
    if (clients > 0) await api('disconnectClients', { name });
    const removed = await api('removeVolume', { name, query: terms.query });
    toast(`Removed ${kind} ${quotePadded(volume.name)}.`);
    toastWarnings(removed?.warnings);
    if (path.peek() === `/volumes/${id}`) navigate('/volumes');
  };
  confirmAction({
    title: `Remove the ${kind}?`,
    body: (
      <>
        {isRepeated && <ChangedTermsNotice />}
        <p>{terms.effect}</p>
        {clients > 0 && (
          <p>
            It is in use: {clientsText(volume)}
            {addresses} will be disconnected first.
          </p>
        )}
        {uncountedWarning(volume)}
        {clones > 0 && <p>It is the ancestor of {plural(clones, 'clone')}. Clones keep their data.</p>}
        {kind === 'volume' && hasChildren && <p>Its snapshots are kept.</p>}
      </>
    ),
    action: clients > 0 ? 'Disconnect and remove' : 'Remove',
    danger: true,
    typed: clients > 0 || volume.unresponsiveNodes || clones > 0 ? volume.name.trim() || 'remove' : undefined,
    run: remove,
  });
}

export interface RevertPoint {
  id: string;
  name: string;
  createdAt: string;
}

/** Offers all snapshots of the volume, newest first, except those that backups and exports have taken. */
export async function revertToAnySnapshot(volume: Pick<Target, 'id'>): Promise<void> {
  const filters = { origin: await addressOf(volume), kind: 'snapshot', internal: 'exclude' } as const;
  const query = { ...filters, sort: 'created', order: 'desc', fields: 'id,name,createdAt' } as const;
  const snapshots = await api('listVolumes', { query });
  if (snapshots.length === 0) throw new ApiError('not-found', 'the volume has no snapshot to revert to');
  await revertVolume(volume, snapshots);
}

/** The dialog preselects none of several snapshots, so that a repeated Enter key destroys nothing. */
export async function revertVolume({ id }: Pick<Target, 'id'>, snapshots: readonly RevertPoint[]): Promise<void> {
  const volume = await fetchInfo(id);
  refuseProtected(volume);
  const terms = await discardTerms(volume);
  const only = snapshots.length === 1 ? snapshots[0] : undefined;
  const submit = async (values: FormValues) => {
    const snapshot = only ?? snapshots.find((each) => each.id === values['snapshot'])!;
    const body = { snapshot: await addressOf(snapshot), ...terms.body };
    const { formerState, warnings } = await api('revertVolume', { name: await addressOf(volume), body });
    toast(`Reverted ${volume.name} to ${snapshot.name}.${formerState ? ' Its former state is in the trash.' : ''}`);
    toastWarnings(warnings);
  };
  const options: FieldOption[] = snapshots.map(({ id, name, createdAt }) => [
    id,
    `${quotePadded(name)} (${formatDateTime(createdAt)})`,
  ]);
  showDialog(
    <FormDialog title="Revert the volume?" action="Revert" danger onSubmit={submit}>
      <p>
        This {terms.verb} everything that was written to <StrongName text={volume.name} /> after the snapshot, and
        restores the size that it had then. {terms.undo}
      </p>
      {volume.clients > 0 && <p>It has {clientsText(volume)}. Stop them first.</p>}
      {uncountedWarning(volume)}
      {only ? (
        <p>
          The snapshot is <StrongName text={only.name} />, taken at {formatDateTime(only.createdAt)}.
        </p>
      ) : (
        <Field name="snapshot" label="Snapshot" options={[['', 'Choose a snapshot'], ...options]} required />
      )}
    </FormDialog>,
  );
}

/** Without `client`, disconnects all. */
export function disconnectClients(volume: Target, client?: ClientView): void {
  const who = client ? `the client at ${clientName(client)}` : 'all clients';
  confirmAction({
    title: client ? 'Disconnect the client?' : 'Disconnect all clients?',
    body: (
      <p>
        This closes the connections of {who} to <StrongName text={volume.name} />. Requests in flight fail, and a guest
        may see I/O errors. A client that reconnects can only read until it is restarted, unless the volume has many
        writers.
      </p>
    ),
    action: 'Disconnect',
    danger: true,
    async run() {
      const body = { client: client?.address ?? null };
      const { disconnected, unresponsiveNodes } = await api('disconnectClients', {
        name: await addressOf(volume),
        body,
      });
      const others = unresponsiveNodes ? `, and any on ${formatList(unresponsiveNodes)}, which did not respond` : '';
      toast(`Disconnected ${plural(disconnected, 'client')} from ${volume.name}${others}.`);
    },
  });
}

/** Returns the nodes whose open mode or lock keeps other nodes from writing or from opening it exclusively. */
export function blockingNodes({ hold }: VolumeInfoView): string[] {
  return hold.mode === 'shared' ? hold.sticky : hold.nodes;
}

export function breakLock(volume: VolumeInfoView): void {
  const nodes = blockingNodes(volume);
  const run = async () => {
    const name = await addressOf(volume);
    // The lock that the user saw may have passed to a node that is healthy.
    const { hold } = await fetchInfo(volume.id);
    if (JSON.stringify(hold) !== JSON.stringify(volume.hold))
      throw new ApiError('conflict', 'the lock has changed', 'close this dialog and look at it again');
    if (hold.mode === 'locked') await api('unlockVolume', { name, body: { force: true } });
    else for (const node of nodes) await api('closeVolume', { name, query: { node, ifOpen: true } });
    toast(`Broke the lock of ${formatList(nodes)} on ${volume.name}.`);
  };
  confirmAction({
    title: 'Break the lock?',
    body: (
      <p>
        This takes <StrongName text={volume.name} /> away from {formatList(nodes)}. Clients there may no longer be able
        to write, and then lose the data in their caches. Do this only if that host has failed or its VM is stopped.
      </p>
    ),
    action: 'Break lock',
    danger: true,
    run,
  });
}

export function acceptVolume(volume: Target): void {
  const accept = async (acceptLoss: boolean) => {
    await api('acceptVolume', { name: await addressOf(volume), body: { acceptLoss } });
    toast(`Accepted ${volume.name}. It is served again.`);
  };
  const confirmLoss = (error: unknown) => {
    if (!(error instanceof ApiError && error.code === 'corrupt')) throw error;
    confirmAction({
      title: 'Accept the loss of writes?',
      body: (
        <p>
          The log of <StrongName text={volume.name} /> is missing or truncated. Restore it in the store if you can.
          Otherwise this serves the remaining data, and garbage collection then destroys the blocks of the lost writes.
        </p>
      ),
      action: 'Accept the loss',
      danger: true,
      typed: volume.name,
      run: () => accept(true),
    });
  };
  confirmAction({
    title: `Accept the ${volume.kind} as it is?`,
    body: (
      <p>
        <StrongName text={volume.name} /> will be served in its current state, which may be incomplete. Check it first.
      </p>
    ),
    action: 'Accept',
    run: () => accept(false).catch(confirmLoss),
  });
}

export function acceptReplaced(volume: Target): void {
  confirmAction({
    title: 'Accept the outdated volume?',
    body: (
      <p>
        <StrongName text={volume.name} /> becomes an ordinary volume. A guest that still has its id then gets the
        outdated data, and can write to it.
      </p>
    ),
    action: 'Accept',
    danger: true,
    async run() {
      const { warnings } = await api('acceptVolume', { name: await addressOf(volume), body: { acceptLoss: false } });
      toast(`Accepted ${volume.name}.`);
      toastWarnings(warnings);
    },
  });
}
