/** The part of "Shared by me" for the access that S3 and Swift clients have set up. */
import { describeAccess, describeCause, describeLimits, describeReader } from '../../../../base/portable.ts';
import { fetchOpenPaths, type OpenPaths } from '../../../../object-client/reader-lists.ts';
import { Card, type Column, Empty, Loaded, Name, Notice, Table } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { useResource } from '../resource.ts';
import { labelText } from './labels.ts';
import { isBySharing, OLD_SERVER } from './other-access.ts';

const PAGE_ROWS = 50;

const rowsOf = ({ paths }: OpenPaths) =>
  paths
    .flatMap((path) => path.readers.filter((reader) => !isBySharing(reader)).map((reader) => ({ ...path, reader })))
    .map((row, place) => ({ ...row, key: String(place) }));

const COLUMNS: Column<ReturnType<typeof rowsOf>[number]>[] = [
  {
    header: 'Name',
    kind: 'main',
    cell: ({ bucket, name, isOldVersion }) => (
      <Name
        wrap
        text={([bucket, name].filter(Boolean).join('/') || 'All buckets') + (isOldVersion ? ' (once restored)' : '')}
      />
    ),
  },
  {
    header: 'Access',
    kind: 'text',
    cell: ({ reader }) => (
      <Name wrap text={`${describeReader(reader, labelText)} can ${describeAccess(reader)}${describeLimits(reader)}`} />
    ),
  },
  { header: 'Through', cell: ({ reader }) => describeCause(reader) },
];

export function OtherAccessCard() {
  const resource = useResource(async (signal) => ({ open: await fetchOpenPaths(client(signal), 'all') }), []);
  return (
    <Card
      flush
      title="Other access"
      description="ACLs, bucket policies and temporary URL keys. Change them with an S3 or Swift client."
    >
      <Loaded resource={resource}>
        {({ open }) => {
          const [rows, gaps] =
            open === null
              ? [[], OLD_SERVER]
              : [rowsOf(open), open.unlisted.map((gap) => `The list lacks ${gap}.`).join(' ')];
          return (
            <>
              {gaps !== '' && <Notice tone="warning">{gaps}</Notice>}
              {(rows.length > 0 || gaps === '') && (
                <Table
                  stacked
                  label="Other access"
                  columns={COLUMNS}
                  rows={rows}
                  rowKey={({ key }) => key}
                  pageRows={PAGE_ROWS}
                  empty={<Empty icon="account" title="No other access" />}
                />
              )}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}
