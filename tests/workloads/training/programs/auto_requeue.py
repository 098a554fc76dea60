"""The example's model with Lightning's own signal handlers, which its loader workers inherit."""

import journal  # First: it detects an earlier attempt, which could end while torch loads.

import time

import example
import lightning as L


class Model(example.Model):
    def on_train_start(self):
        journal.record("start", self.global_step)

    def on_train_batch_start(self, *_):
        journal.record_step(self.global_step)
        self.trainer.should_stop = self.trainer.strategy.broadcast(journal.should_finish())
        time.sleep(0.5)
        # The handlers work only if the signal finds all ranks between the same two collectives.
        while self.global_step == 2 and journal.restarts == 0 and not self.trainer.received_sigterm:
            time.sleep(0.1)

    def on_save_checkpoint(self, checkpoint):
        journal.record_warning()
        journal.record("save", checkpoint["global_step"])


L.Trainer(
    num_nodes=2,
    devices=1,
    strategy="ddp",
    max_epochs=-1,
    default_root_dir=journal.directory,
    enable_checkpointing=False,
    enable_progress_bar=False,
    logger=False,
).fit(Model())
journal.record("end")
