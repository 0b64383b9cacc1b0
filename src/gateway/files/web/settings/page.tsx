/** The settings of the user and the account. */
import { Page } from '../../../web/ui.ts';
import { managesAccount } from '../rights.ts';
import { OwnNameCard } from '../sharing/own-name.tsx';
import { KeysCard } from './keys.tsx';
import { MembersCard } from './members.tsx';
import { ResetCard } from './reset.tsx';

export function SettingsPage() {
  return (
    <Page title="Settings">
      <OwnNameCard />
      <KeysCard />
      {managesAccount() && <MembersCard />}
      {managesAccount() && <ResetCard />}
    </Page>
  );
}
