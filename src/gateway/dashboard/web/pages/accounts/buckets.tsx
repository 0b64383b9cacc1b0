/** The buckets and objects of one account. The location is part of the URL. */
import { navigate, query } from '../../../../web/router.ts';
import { ObjectBrowser, type ObjectLocation } from '../../components/object-browser.tsx';
import { Card, Page } from '../../ui.ts';
import { cloneImage } from '../volumes/creating.tsx';

const PAGE_ROWS = 100;

function open({ account, bucket, folder }: ObjectLocation): void {
  const parameters = new URLSearchParams({ bucket, ...(folder !== '' && { folder }) });
  navigate(`/accounts/${account}${bucket === '' ? '' : `?${parameters}`}`);
}

export function BucketsPage({ id: account }: { id: string }) {
  const bucket = query.value.get('bucket') ?? '';
  const location = { account, bucket, folder: (bucket && query.value.get('folder')) ?? '' };
  return (
    <Page
      title={account}
      parents={[['Accounts', '#/accounts']]}
      description="The buckets and objects of this account. A disk image can be cloned into a volume."
    >
      <Card flush>
        <ObjectBrowser location={location} pageRows={PAGE_ROWS} onOpen={open} action="Clone" onPick={cloneImage} />
      </Card>
    </Page>
  );
}
