/** Fills the stable fields in which release 1.3 reported some of the problems, as texts. */
import { formatProblem, type Problem } from '#protocol/cluster/problems.ts';

export function toWarningFields(problems: readonly Problem[]) {
  // The entry `more` may stand for refused copies, which must not halt an upgrade.
  const ofMaster = problems.filter(
    ({ code, object }) => code === 'MASTER_WARNING' && object !== 'more',
  );
  const isCopy = ({ object }: Problem) => object.startsWith('copy/');
  const ofVolumes = problems.filter(({ object }) => object.startsWith('volume/'));
  return {
    warnings: ofMaster.filter((one) => !isCopy(one)).map(formatProblem),
    copyWarnings: ofMaster.filter(isCopy).map(formatProblem),
    volumeWarnings: ofVolumes.map(formatProblem),
    volumeAlerts: ofVolumes.map((one) => ({
      name: one.object.slice('volume/'.length),
      isLost: one.code === 'VOLUME_LOST',
      message: formatProblem(one),
    })),
    imageWarnings: problems.filter(({ code }) => code === 'IMAGE_DENIED').map(formatProblem),
  };
}
