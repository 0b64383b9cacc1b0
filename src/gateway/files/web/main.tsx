/** The entry point of the files page. */
import { computed } from '@preact/signals';
import { render } from 'preact';
import { clearToasts, closeDialog, setErrorWording } from '../../web/ui.ts';
import { client } from './api.ts';
import { rewordError } from './errors.ts';
import { Frame } from './frame.tsx';
import { resumeSession, session, storedToken } from './session.ts';
import { loadLabelsFrom } from './sharing/labels.ts';
import { ResumePage, SignInPage } from './sign-in.tsx';
import { finishSignOn, isFinishingSignOn } from './single-sign-on.ts';
import { cancelChoice } from './uploads/chooser.ts';

const user = computed(() => session.value && `${session.value.account}:${session.value.user}`);

function App() {
  if (isFinishingSignOn.value) return <ResumePage />;
  if (user.value !== null) return <Frame key={user.value} />;
  return storedToken.value === null ? <SignInPage /> : <ResumePage />;
}

// Work that ends after a sign-out must not report to the next user.
user.subscribe(() => {
  clearToasts();
  closeDialog();
  cancelChoice();
});
session.subscribe((current) => loadLabelsFrom(current && client()));
setErrorWording(rewordError);
storedToken.subscribe(() => void resumeSession());
void finishSignOn();
render(<App />, document.getElementById('app')!);
