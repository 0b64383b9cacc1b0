/** The restricted users of the account. */
import type { MemberDescription } from '../../../../base/portable.ts';
import { addMember, listMembers, rekeyMember, removeMember } from '../../../../object-client/keys.ts';
import { formatList } from '../../../web/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  confirmAction,
  Empty,
  Field,
  FormDialog,
  type FormValues,
  Loaded,
  Menu,
  Name,
  showDialog,
  Table,
  toastResult,
} from '../../../web/ui.ts';
import { client } from '../api.ts';
import { notifyChange, useResource } from '../resource.ts';
import { showIssuedKey } from './issued-key.tsx';
import { NAME_HINT } from './keys.tsx';

const COLUMNS: Column<MemberDescription>[] = [
  { header: 'Name', kind: 'main', cell: ({ name }) => <Name text={name} /> },
  {
    header: 'Keys',
    cell: ({ keys }) =>
      formatList(keys.flatMap((key) => (key.expired ? [] : key.name))) || <Badge tone="warning">No key</Badge>,
  },
  {
    header: 'Actions',
    kind: 'actions',
    cell: ({ name }) => (
      <Menu
        small
        label={`Actions for ${name}`}
        items={[
          { text: 'Replace keys', onClick: () => confirmRekey(name) },
          { text: 'Remove', danger: true, onClick: () => confirmRemoval(name) },
        ]}
      />
    ),
  },
];

export function MembersCard() {
  const members = useResource((signal) => listMembers(client(signal)), []);
  return (
    <Card
      flush
      title="Members"
      description="A member signs in with a key from you, and sees only what is shared with them."
      actions={
        <Button icon="plus" onClick={showNewMember}>
          Add member
        </Button>
      }
    >
      <Loaded resource={members}>
        {(rows) => (
          <Table
            stacked
            label="Members"
            columns={COLUMNS}
            rows={rows}
            rowKey={({ name }) => name}
            empty={<Empty icon="group" title="No members yet" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

function showNewMember(): void {
  const add = ({ name = '' }: FormValues) =>
    showIssuedKey(`Give this key to ${name.trim()}`, addMember(client(), name.trim()));
  showDialog(
    <FormDialog title="Add a member" action="Add" onSubmit={add}>
      <Field name="name" label="Name" hint={NAME_HINT} maxlength={64} required />
    </FormDialog>,
  );
}

function confirmRekey(name: string): void {
  confirmAction({
    title: `Replace the keys of ${name}?`,
    body: <p>All keys of this member stop working, and you get one new key to pass on. The member’s shares stay.</p>,
    action: 'Replace keys',
    danger: true,
    run: () => showIssuedKey(`Give this key to ${name}`, rekeyMember(client(), name)),
  });
}

function confirmRemoval(name: string): void {
  confirmAction({
    title: `Remove ${name}?`,
    body: <p>The member loses all keys and shares. The files that the member has uploaded stay.</p>,
    action: 'Remove',
    danger: true,
    async run() {
      const { warnings } = await removeMember(client(), name).finally(notifyChange);
      toastResult(`Removed ${name}.`, warnings);
    },
  });
}
