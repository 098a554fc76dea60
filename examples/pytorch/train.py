"""Fits a line with Lightning, and resumes after a requeue. See docs/integrations/pytorch.md.

Usage: sbatch train.sbatch DIRECTORY
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

import lightning as L
import torch
from lightning.pytorch.plugins.environments import SLURMEnvironment
from torch.utils.data import DataLoader, TensorDataset


class Model(L.LightningModule):
    def __init__(self):
        super().__init__()
        self.line = torch.nn.Linear(1, 1)

    def train_dataloader(self):
        x = torch.linspace(-2, 2, 4096).unsqueeze(1)
        return DataLoader(TensorDataset(x, 3 * x), batch_size=16, shuffle=True, num_workers=2)

    def training_step(self, batch):
        x, y = batch
        return torch.nn.functional.mse_loss(self.line(x), y)

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1)


class SaveAndRequeue(L.Callback):
    """Saves regularly, and after SIGUSR1 saves and requeues the job.

    Lightning's own signal handlers wait for the other ranks, which may be waiting for this rank's
    gradients. This handler only sets a flag, and all ranks act on it after the same step.
    """

    def __init__(self, path, every_n_steps=100):
        self.path = path
        self.every_n_steps = every_n_steps
        self.is_warned = False
        signal.signal(signal.SIGUSR1, self.handle_warning)

    def handle_warning(self, *_):
        self.is_warned = True

    def on_train_start(self, *_):
        # Lightning has just set a handler that also waits for other ranks, and saves nothing.
        signal.signal(signal.SIGTERM, signal.SIG_DFL)

    def on_train_batch_end(self, trainer, *_):
        is_warned = trainer.strategy.broadcast(self.is_warned)
        if is_warned or trainer.global_step % self.every_n_steps == 0:
            self.save(trainer)
        if is_warned and trainer.is_global_zero:
            # A call that fails is repeated after the next step.
            status = subprocess.call(["scontrol", "requeue", os.environ["SLURM_JOB_ID"]])
            self.is_warned = status != 0

    def save(self, trainer):
        # Lightning overwrites a file in place if TMPDIR is on another file system.
        partial = self.path.with_suffix(".partial")
        trainer.save_checkpoint(partial)
        if trainer.is_global_zero:
            partial.replace(self.path)


def fit(model, saver, steps):
    trainer = L.Trainer(
        num_nodes=int(os.environ["SLURM_NNODES"]),
        devices=int(os.environ["SLURM_NTASKS_PER_NODE"]),
        strategy="ddp",
        max_steps=steps,
        default_root_dir=saver.path.parent,
        plugins=[SLURMEnvironment(auto_requeue=False)],
        callbacks=[saver],
        enable_checkpointing=False,
        enable_progress_bar=False,
        logger=False,
    )
    trainer.fit(model, ckpt_path=saver.path if saver.path.exists() else None)
    saver.save(trainer)
    if trainer.is_global_zero:
        print(f"step {trainer.global_step}: the slope is {model.line.weight.item():.1f}")


if __name__ == "__main__":
    fit(Model(), SaveAndRequeue(Path(sys.argv[1], "last.ckpt")), steps=200)
