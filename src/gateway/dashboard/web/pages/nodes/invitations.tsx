/** Invitations for new nodes: the list of the pending ones, and the dialog that creates one. */
import { signal } from '@preact/signals';
import type { InvitationView, OpenInvitation } from '../../../../../api/admin.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import {
  Button,
  Card,
  type Column,
  CopyButton,
  Dialog,
  Empty,
  Field,
  type FieldOption,
  FormDialog,
  type FormValues,
  Loaded,
  Snippet,
  showDialog,
  Table,
  Time,
  toast,
} from '../../ui.ts';

const HOUR_MS = 3_600_000;
const LIFETIMES: FieldOption[] = [
  [String(HOUR_MS / 6), '10 minutes'],
  [String(HOUR_MS), '1 hour'],
  [String(24 * HOUR_MS), '1 day'],
  [String(7 * 24 * HOUR_MS), '7 days'],
];
/** An expiry causes no event. */
const REFRESH_MS = 30_000;

/** Counts the invitations that this page has created, which reloads the list. */
const created = signal(0);

export function showInvite(): void {
  const onSubmit = async ({ lifetime }: FormValues) => {
    const invitation = await api('invite', { body: { expiresMs: Number(lifetime) } });
    created.value++;
    showToken(invitation);
  };
  showDialog(
    <FormDialog title="Invite a node" action="Create invitation" onSubmit={onSubmit}>
      <p>An invitation lets one new node join. Its token contains a secret: treat it like a password.</p>
      <Field label="Valid for" name="lifetime" options={LIFETIMES} initial={String(HOUR_MS)} />
    </FormDialog>,
  );
}

function showToken({ token, expiresAt }: InvitationView): void {
  showDialog(
    <Dialog title="Join the new node" wide>
      <p>
        The token is shown only now. It is valid for one use, until <Time value={expiresAt} exact />.
      </p>
      <Field label="Token" rows={3} readonly value={token} />
      <div class="row">
        <CopyButton label="token" text={token} />
      </div>
      <p>
        Save it as the file <code>token</code> on the new host. Run this there, with the node's name and address:
      </p>
      <Snippet label="Join command" text="archipelago cluster join - --name NAME --listen ADDRESS < token" />
    </Dialog>,
  );
}

export function Invitations() {
  const invitations = useResource((signal) => api('listInvitations', {}, signal), [created.value], {
    refreshOn: ({ type }) => type.startsWith('invitation.') || type === 'node.joined',
    everyMs: REFRESH_MS,
    keepPrevious: true,
  });
  const revoke = async (id: string) => {
    await api('revokeInvitation', { id });
    toast(`Revoked invitation ${id}.`);
    await invitations.reload();
  };
  const columns: Column<OpenInvitation>[] = [
    { header: 'Invitation', kind: 'main', cell: ({ id }) => <span class="mono">{id}</span> },
    { header: 'Expires', kind: 'text', cell: ({ expiresAt }) => <Time value={expiresAt} /> },
    {
      header: 'Actions',
      kind: 'actions',
      cell: ({ id }) => (
        <Button small label={`Revoke ${id}`} onClick={() => revoke(id)}>
          Revoke
        </Button>
      ),
    },
  ];
  const empty = <Empty title="No pending invitations">To add or replace a node, invite it.</Empty>;
  return (
    <Card title="Invitations" flush>
      <Loaded resource={invitations}>
        {(rows) => <Table label="Invitations" columns={columns} rows={rows} rowKey={({ id }) => id} empty={empty} />}
      </Loaded>
    </Card>
  );
}
