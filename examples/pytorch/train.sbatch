#!/bin/bash
#SBATCH --nodes=2 --ntasks-per-node=1 --gres=gpu:1 --cpus-per-task=2
#SBATCH --time=4:00:00 --signal=USR1@120
#SBATCH --output=train.out --open-mode=append
export OMP_NUM_THREADS=1
srun --kill-on-bad-exit python train.py "$@"
