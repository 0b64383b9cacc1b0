/** The grants that let NBD clients with a TLS certificate use a volume or snapshot. */
import type { GrantChangeView, GrantView } from '../../../../../api/volumes/access.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { can } from '../../session.ts';
import {
  Button,
  Card,
  Checkbox,
  type Column,
  confirmAction,
  Empty,
  Field,
  FormDialog,
  type FormValues,
  Loaded,
  Name,
  StrongName,
  showDialog,
  Table,
  toastResult,
} from '../../ui.ts';
import { addressOf, type Target, volumeLink } from './target.ts';

export function AccessCard({ volume }: { volume: Target }) {
  const grants = useResource((signal) => api('listAccess', { name: `id:${volume.id}` }, signal), [volume.id], {
    refreshOn: 'volume.access',
  });
  const isOwn = (grant: GrantView) => grant.volumeId === volume.id;
  const describe = (grant: GrantView) =>
    isOwn(grant) ? (
      `${grant.readOnly ? 'Read-only' : 'Read-write'}${grant.snapshots ? ', with snapshots' : ''}`
    ) : (
      <a href={volumeLink(grant.volumeId)}>Through its volume</a>
    );
  const revokeButton = ({ client }: GrantView) => (
    <Button small label={`Revoke ${client}`} onClick={() => revokeAccess(volume, client)}>
      Revoke
    </Button>
  );
  const columns: (Column<GrantView> | false)[] = [
    {
      header: 'Certificate',
      kind: 'main',
      cell: ({ client }) => <Name text={client} />,
      sortBy: ({ client }) => client,
    },
    { header: 'Access', cell: describe },
    can('revokeAccess') && { header: 'Actions', kind: 'actions', cell: (grant) => isOwn(grant) && revokeButton(grant) },
  ];
  const empty = <Empty title="No access grants">Only NBD clients that connect over TLS need one.</Empty>;
  const content = (rows: GrantView[]) => (
    <Table
      label="TLS access"
      columns={columns}
      rows={rows}
      empty={empty}
      rowKey={({ volumeId, client }) => `${volumeId} ${client}`}
    />
  );
  const grant = can('grantAccess') && (
    <Button small onClick={() => grantAccess(volume)}>
      Grant access
    </Button>
  );
  return (
    <Card title="TLS access" actions={grant} flush>
      <Loaded resource={grants}>{content}</Loaded>
    </Card>
  );
}

function grantAccess(volume: Target): void {
  const submit = async ({ client = '', readOnly, snapshots }: FormValues) => {
    const body = { client: client.trim(), readOnly: readOnly === 'on', snapshots: snapshots === 'on' };
    report('Granted', await api('grantAccess', { name: await addressOf(volume), body }));
  };
  const choices = (
    <>
      <Checkbox name="readOnly" label="Read-only" />
      <Checkbox name="snapshots" label="Include its snapshots" hint="Also future ones, as a backup tool needs." />
    </>
  );
  showDialog(
    <FormDialog title="Grant access" action="Grant" onSubmit={submit}>
      <p>
        The client can then use <StrongName text={volume.name} /> on every node that serves NBD over TLS.
      </p>
      <Field name="client" label="Client" required hint="The common name (CN) in its certificate." />
      {volume.kind === 'volume' && choices}
    </FormDialog>,
  );
}

function revokeAccess(volume: Target, client: string): void {
  confirmAction({
    title: 'Revoke the access?',
    body: (
      <p>
        This closes the connections of <StrongName text={client} /> to <StrongName text={volume.name} />. A guest that
        uses them gets I/O errors.
      </p>
    ),
    action: 'Revoke',
    danger: true,
    run: async () => report('Revoked', await api('revokeAccess', { name: await addressOf(volume), client })),
  });
}

function report(verb: string, { client, volume, warnings }: GrantChangeView): void {
  toastResult(`${verb} access to ${volume} for ${client}.`, warnings);
}
